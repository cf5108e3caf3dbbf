// Tests that a task runs on a system layer of another distribution, in each kind of view.

import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { recorderPrefix } from '../../../node/host/lookups/recorder.ts'
import { systemFiles } from '../../../node/host/system/entry-program.ts'
import { viewArguments } from '../../../node/scheduler/batch/view.ts'
import type { TaskMount } from '../../../node/scheduler/driver.ts'
import { sandboxArguments, streamArguments } from '../../../node/scheduler/processes/sandbox.ts'
import { systemPrefix } from '../../../node/scheduler/system-entry.ts'
import { systemLayerPath } from '../../../protocol/rules/jobs/platform/home-software.ts'
import { softwarePrefix } from '../../campus/centers/software.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { apptainerPrefix } from '../data/apptainer.ts'

const t = suite('entering a system layer')

const debian13 = `${softwarePrefix}/south/root`
const nobody = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', '--']
const kinds = ['bubblewrap', 'apptainer', 'sandbox', 'sandbox with an account'] as const
const seenAt = '/not-here/run'

/** The host has a GPU driver, a launcher, and an account that only getent knows. */
const hostSetup = `set -e
  mount -t tmpfs -o mode=755 none /usr/local; mkdir /usr/local/bin /usr/local/lib
  [ -z "$APPTAINER" ] || ln -s "$APPTAINER/bin/apptainer" /usr/local/bin
  program() { printf '#!/bin/sh\\n%s\\n' "$2" >/usr/local/bin/$1; chmod 755 /usr/local/bin/$1; }
  echo 'int cuInit(void) { return 570; }' | cc -xc -shared -o /usr/local/lib/libcuda.so.1 -
  program ldconfig 'echo "libcuda.so.1 (libc6,x86-64) => /usr/local/lib/libcuda.so.1"'
  program getent 'echo ldap:x:65534:65534::/:/bin/sh'
  program nvidia-smi 'cat /etc/debian_version'
  program srun '[ -e /etc/of-host -o -e /opt/of-host -o -e of-job ]; echo "[$LD_LIBRARY_PATH]" >step; exit 7'
  mount --bind ${debian13}/usr ../layer/usr`

async function runOnLayer(ctx: Context, kind: (typeof kinds)[number], script: string, change = '') {
  if (process.getuid?.() !== 0 || !existsSync(debian13))
    ctx.skip('needs root and test/campus/centers/install-software')
  const top = ctx.tmp()
  const [directory, source] = [join(top, 'task'), join(top, 'layer')]
  mkdirSync(join(directory, '.gridnode/tmp'), { recursive: true })
  for (const [name, content] of systemFiles(true))
    writeFileSync(join(directory, '.gridnode', name), content, { mode: 0o700 })
  const create = `chmod 755 .; chown -R 65534 task; mkdir -p layer/usr layer/etc; cd layer
    for name in os-release alternatives ld.so.cache; do cp -a ${debian13}/etc/$name etc; done
    ${change}`
  execFileSync('sh', ['-ec', create], { cwd: top })
  const roots: TaskMount[] = [{ kind: 'layer', source, path: systemLayerPath }]
  const account = { name: 'nobody', uid: 65534, gid: 65534, groups: [65534], home: '/' }
  const task = { directory, seenAt, roots, ...(kind === 'sandbox with an account' && { account }) }
  const prefix = kind.startsWith('sandbox')
    ? [
        ...sandboxArguments({ hide: [], show: [], network: true }, task),
        ...streamArguments(task),
        ...systemPrefix(roots),
      ]
    : viewArguments(seenAt, { roots, ...(kind === 'apptainer' && { apptainer: 'userns' }) })
  const path = '/usr/local/bin:/usr/bin:/bin'
  const env = {
    PATH: path,
    GRIDNODE_HOST_PATH: path,
    GRIDNODE_HELD_LD_LIBRARY_PATH: '/own',
    APPTAINER: kind === 'apptainer' ? apptainerPrefix(ctx) : '',
  }
  const node = ['--mount', 'sh', '-c', `${hostSetup}; exec "$@"`, 'node']
  const command = [...prefix, ...recorderPrefix, '/bin/bash', '-c', script]
  const argv = [...node, ...(task.account ? [] : nobody), ...command]
  const ran = spawnSync('unshare', argv, { cwd: directory, env, encoding: 'utf8' })
  const own = (name: string): string => {
    const file = join(directory, '.gridnode', name)
    return existsSync(file) ? readFileSync(file, 'utf8') : ''
  }
  return { code: ran.status, text: ran.stdout + ran.stderr + own('stdout') + own('stderr'), own }
}

for (const kind of kinds) {
  t(
    `[SYSTEM-5] [SYSTEM-6] [SYSTEM-7] ${kind}: only accounts, driver and launchers are the host's`,
    async (ctx) => {
      const script = `. /etc/os-release; echo $VERSION_ID $(id -un) $PWD $LD_LIBRARY_PATH
      grep CapEff /proc/self/status; touch /etc/new /usr/new 2>&1 | grep -c Read-only
      python3 -c 'import ctypes; print(ctypes.CDLL("libcuda.so.1").cuInit())'
      PATH=$GRIDNODE_HOST_PATH srun; echo $? $(cat step)
      ${systemLayerPath}/driver/nvidia-smi; cat /etc/hosts; [ -e /usr/of-job ]; exit 3`
      const { code, text, own } = await runOnLayer(ctx, kind, script)
      const ofHost = ['debian_version', 'hosts'].map((name) => readFileSync(`/etc/${name}`, 'utf8'))
      const first = `13 ldap ${seenAt} /own:${systemLayerPath}/driver\nCapEff:\t${'0'.repeat(16)}`
      assert.equal([code, text], [3, `${first}\n2\n570\n7 []\n${ofHost.join('')}`])
      assert.equal(
        own('lookups').match(/.*(of-job|of-host|gridnode-system|incomplete|n .*\/step).*/g),
        [`missing ${seenAt}/of-job`, `written ${seenAt}/step`, 'missing /usr/of-job'],
      )
    },
  )

  t(
    `[SYSTEM-5] ${kind}: a layer may have its own /sbin, and its links select no mount`,
    async (ctx) => {
      const change = 'mkdir sbin; touch sbin/own; ln -s /root bin; ln -s /etc/shadow etc/passwd'
      const { text } = await runOnLayer(ctx, kind, '/bin/ls /sbin; id -un', change)
      assert.equal(text, 'own\nldap\n')
    },
  )
}

t('[SYSTEM-5] a layer whose /etc is a link does not start', async (ctx) => {
  const { code, text } = await runOnLayer(ctx, 'bubblewrap', 'echo ran', 'rm -r etc; ln -s /etc')
  assert.equal(
    [code, text],
    [125, "gridnode: cannot use the system of the job's home: it has no /etc\n"],
  )
})
