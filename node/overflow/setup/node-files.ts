// Generates everything that the proxy nodes' slurmd reads: the private configuration [PROXY-2], the
// hook and its scripts. All of it follows from the settings, slurm.conf and the installed programs.

import { existsSync, mkdirSync, readFileSync, rmSync, statSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { shellWord } from '../../../protocol/base/shell-word.ts'
import { guardFiles } from '../../packing/module-guard/guarded-shell.ts'
import { compileLibrary } from '../../system/compile-library.ts'
import { readProgram } from '../../system/program-file.ts'
import { proxyScript } from '../proxy-script.ts'
import { overflowPaths, slurmEnvironment, type OverflowSettings } from '../settings.ts'
import { definedNodes, nodeGpus, memoryMibMax } from './layout.ts'
import { hasText, updateFile } from './root-files.ts'
import { privateConf, type SlurmConf } from './slurm-conf.ts'
import { programPath } from './slurm-programs.ts'

const directory = join(overflowPaths.state, 'node')
const slurmdSpool = join(overflowPaths.state, 'slurmd')

export const nodeFiles = {
  hook: join(directory, 'hook.so'),
  proxy: join(directory, 'proxy'),
  requeue: join(directory, 'requeue'),
  login: join(directory, 'login'),
  stepDaemon: join(directory, 'slurmstepd'),
  plugstack: join(directory, 'plugstack.conf'),
  conf: join(directory, 'slurm.conf'),
} as const

export function pidFileOf(node: string): string {
  return join(overflowPaths.run, `slurmd-${node}.pid`)
}

/** Returns whether anything has changed. */
export function installHook(settings: OverflowSettings, release: number): boolean {
  for (const path of [directory, overflowPaths.spool]) mkdirSync(path, { recursive: true })
  const { hook, plugstack, proxy, requeue, login, stepDaemon } = nodeFiles
  // [PROXY-3] Slurm ignores a missing plugstack.conf, and would run the job's script. If it cannot
  // load the hook, as after an upgrade, Slurm 22.05 records the job as COMPLETED.
  const program = programPath(settings, 'slurmstepd')
  const { size, mtimeMs } = statSync(program)
  const guard = `#!/bin/sh
unset LD_PRELOAD
read -r line <${plugstack} && [ "$line" = 'required ${hook}' ] && [ -s ${proxy} ] &&
  [ -s ${hook} ] &&
  [ "$(stat -Lc %s.%Y ${shellWord(program)})" = ${size}.${Math.floor(mtimeMs / 1_000)} ] &&
  exec ${shellWord(program)} "$@"
`
  return [
    buildHook(settings, release),
    updateFile(proxy, proxyScript({ ...settings, spool: overflowPaths.spool })),
    updateFile(requeue, readProgram('./requeue.sh', import.meta.url)),
    ...guardFiles([]).map(([name, text]) =>
      updateFile(join(directory, 'module-guard', name), text),
    ),
    updateFile(login, readProgram('./login.sh', import.meta.url)),
    updateFile(plugstack, `required ${hook}\n`),
    updateFile(stepDaemon, guard, 0o755),
  ].includes(true)
}

function buildHook(settings: OverflowSettings, release: number): boolean {
  const macros = {
    SLURM_VERSION: (Math.floor(release / 100) << 16) | ((release % 100) << 8),
    SLURM_CONF: settings.slurmConf,
    PATH: settings.searchPath,
    DIRECTORY: directory,
    SPOOL: overflowPaths.spool,
    MEMORY_MIB: memoryMibMax,
  }
  const text = [
    ...Object.entries(macros).map(
      ([name, value]) => `#define HOOK_${name} ${JSON.stringify(value)}`,
    ),
    readFileSync(fileURLToPath(new URL('./hook.c', import.meta.url)), 'utf8'),
  ].join('\n')
  const [source, built] = [join(directory, 'hook.c'), join(directory, 'hook.built')]
  if (hasText(built, text) && existsSync(nodeFiles.hook)) return false
  updateFile(source, text)
  const env = slurmEnvironment(settings)
  compileLibrary({ source, target: nodeFiles.hook, flags: ['-ldl'], neededBy: 'overflow', env })
  updateFile(built, text)
  return true
}

export function writeNodeConf(
  settings: OverflowSettings,
  cluster: SlurmConf,
  release: number,
): void {
  for (const node of settings.nodes) mkdirSync(join(slurmdSpool, node), { recursive: true })
  // auth/slurm and tls/s2n look for their keys beside slurm.conf.
  for (const name of [
    'slurm.key',
    'slurm.jwks',
    'ca_cert.pem',
    'slurmd_cert.pem',
    'slurmd_cert_key.pem',
  ]) {
    const [original, link] = [join(dirname(settings.slurmConf), name), join(directory, name)]
    rmSync(link, { force: true })
    if (existsSync(original)) symlinkSync(original, link)
  }
  const conf = privateConf(cluster, {
    SlurmdParameters: 'config_overrides',
    // The agent starts its own session, and thereby outlives the job that started it.
    ProctrackType: 'proctrack/pgid',
    PlugStackConfig: nodeFiles.plugstack,
    SlurmdSpoolDir: join(slurmdSpool, '%n'),
    SlurmdPidFile: pidFileOf('%n'),
    SlurmdDebug: 'error',
  })
  // Older releases must load a plugin, and that for version 1 does nothing until it is used.
  const cgroups = release >= 2405 ? 'disabled' : 'cgroup/v1'
  updateFile(join(directory, 'cgroup.conf'), release >= 2108 ? `CgroupPlugin=${cgroups}\n` : '')
  updateFile(join(directory, 'gres.conf'), placeholderGpus(settings, cluster))
  updateFile(nodeFiles.conf, conf)
}

/** Returns the text of gres.conf. Slurm ignores a GPU without a file, so each gets a placeholder. */
function placeholderGpus(settings: OverflowSettings, cluster: SlurmConf): string {
  const prefix = join(directory, 'gpus', 'gpu')
  mkdirSync(dirname(prefix), { recursive: true })
  let text = ''
  for (const [node, fields] of definedNodes(settings, cluster)) {
    let next = 0
    for (const { model, count } of nodeGpus(fields.get('gres'))) {
      const end = next + count
      text += `NodeName=${node} Name=gpu ${model ? `Type=${model} ` : ''}File=${prefix}[${next}-${end - 1}]\n`
      for (; next < end; next++)
        if (!existsSync(prefix + next)) symlinkSync('/dev/null', prefix + next)
    }
  }
  return text
}
