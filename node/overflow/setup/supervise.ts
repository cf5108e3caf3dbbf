// Keeps a slurmd running for each proxy node, and its files current [PROXY-8]. Proxies are children
// of slurmstepd, so they survive every restart of slurmd.

import { spawn, type ChildProcess } from 'node:child_process'
import { existsSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { sendSignal } from '../../scheduler/processes/process-table.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { overflowPaths, type OverflowSettings } from '../settings.ts'
import { conflictsOf } from './conflicts.ts'
import { definedNodes } from './layout.ts'
import { installHook, nodeFiles, pidFileOf, writeNodeConf } from './node-files.ts'
import { updateFile } from './root-files.ts'
import { readSlurmConf } from './slurm-conf.ts'
import { programPath, slurmRelease } from './slurm-programs.ts'

/** Exists while the service cannot run all nodes, and states why. */
export const problemFile = join(overflowPaths.run, 'problem')

const pollMs = 1_000
const retryMs = 10_000
const stopMsMax = 10_000

interface Slurmd {
  readonly child: ChildProcess
  readonly startedMs: number
}

export async function superviseNodes(
  log: (line: string) => void,
  settings: OverflowSettings,
  signal: AbortSignal,
): Promise<void> {
  const daemons = new Map<string, Slurmd>()
  const report = (problem: string): void => {
    if (problem === '') rmSync(problemFile, { force: true })
    else if (updateFile(problemFile, problem)) log(problem)
  }
  const stop = async (): Promise<void> => {
    await Promise.all(
      [...daemons.values()].map(({ child }) =>
        terminate(() => (isRunning(child) ? child.pid : undefined)),
      ),
    )
    daemons.clear()
  }
  let nodes: readonly string[] = []
  let isCurrent: (() => boolean) | undefined
  report('')
  await stopOrphans(settings)
  try {
    while (!signal.aborted) {
      if (!isCurrent?.()) {
        try {
          const prepared = await prepare(settings)
          await stop()
          ;({ nodes, isCurrent } = prepared)
          report(prepared.problem)
        } catch (error) {
          // The nodes keep their previous files. A hook for another release fails closed.
          const failedMs = clock.monotonicMs()
          isCurrent = () => clock.monotonicMs() < failedMs + retryMs
          report(`cannot update the proxy nodes: ${messageOf(error)}`)
        }
      }
      for (const node of nodes) {
        const last = daemons.get(node)
        if (last && (isRunning(last.child) || clock.monotonicMs() < last.startedMs + retryMs))
          continue
        if (last)
          log(`slurmd of ${node} ended with ${last.child.signalCode ?? last.child.exitCode}`)
        // The loader ignores a missing library, but slurmd then fails to load it as a plugin.
        const child = spawn(
          'slurmd',
          ['-D', '-N', node, '-f', nodeFiles.conf, '-d', nodeFiles.stepDaemon],
          {
            cwd: '/',
            env: {
              PATH: settings.searchPath,
              SLURM_CONF: nodeFiles.conf,
              LD_PRELOAD: nodeFiles.hook,
            },
            stdio: ['ignore', 'ignore', 'inherit'],
            detached: true,
          },
        )
        child.on('error', (error) => log(`cannot start slurmd: ${error.message}`))
        daemons.set(node, { child, startedMs: clock.monotonicMs() })
        log(`started slurmd of ${node}`)
      }
      await clock.sleep(pollMs, signal).catch(() => {})
    }
  } finally {
    await stop()
  }
}

/** Updates the files, and returns the nodes that may run. */
async function prepare(settings: OverflowSettings) {
  // A file is watched from before it is read, so that no change is missed.
  const hasSameInputs = watch([
    programPath(settings, 'slurmd'),
    programPath(settings, 'slurmstepd'),
    ...readSlurmConf(settings.slurmConf).files,
  ])
  const conf = readSlurmConf(settings.slurmConf)
  const release = await slurmRelease(settings)
  installHook(settings, release)
  writeNodeConf(settings, conf, release)
  const hasSameOutputs = watch(Object.values(nodeFiles))
  const defined = definedNodes(settings, conf)
  const conflicts = conflictsOf(settings, conf)
  const isDefined = settings.nodes.every(
    (node) => Number(defined.get(node)?.get('cpus')) === settings.cpusPerNode,
  )
  const lacking = isDefined
    ? []
    : [`${settings.slurmConf} lacks the lines that 'gridnode overflow setup' prints`]
  return {
    // A node without a port is still defined as a filler.
    nodes:
      conflicts.length > 0
        ? []
        : [...defined.keys()].filter((node) => defined.get(node)!.has('port')),
    problem: [...conflicts, ...lacking].join('; '),
    isCurrent: () => hasSameInputs() && hasSameOutputs() && existsSync(overflowPaths.spool),
  }
}

/** Returns a function that checks whether the files are unchanged. */
export function watch(paths: readonly string[]): () => boolean {
  const state = () =>
    paths
      .map((path) => (existsSync(path) ? statSync(path, { throwIfNoEntry: false }) : undefined))
      .map((one) => `${one?.ino} ${one?.size} ${one?.ctimeMs}`)
      .join()
  const first = state()
  return () => state() === first
}

function isRunning(child: ChildProcess): boolean {
  return child.exitCode === null && child.signalCode === null
}

/** Stops the slurmd processes that a killed service has left. */
export async function stopOrphans({ nodes }: OverflowSettings): Promise<void> {
  await Promise.all(nodes.map((node) => terminate(() => slurmdPid(node))))
}

function slurmdPid(node: string): number | undefined {
  try {
    const pid = Number(readFileSync(pidFileOf(node), 'utf8'))
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(
      `\0${node}\0-f\0${nodeFiles.conf}\0`,
    )
      ? pid
      : undefined
  } catch {
    return undefined
  }
}

/** @param runningPid returns undefined once the process has ended */
async function terminate(runningPid: () => number | undefined): Promise<void> {
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    const pid = runningPid()
    if (pid === undefined) return
    sendSignal(pid, signal)
    for (let waitedMs = 0; waitedMs < stopMsMax && runningPid() === pid; waitedMs += 50)
      await clock.sleep(50)
  }
}
