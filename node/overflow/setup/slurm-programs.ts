// Finds and runs Slurm's programs on the proxy machine.

import { resolve } from 'node:path'
import { run } from '../../scheduler/processes/exec.ts'
import { localCompiler } from '../../system/compile-library.ts'
import { Failure } from '../../system/failure.ts'
import { isRealProgram } from '../../system/real-program.ts'
import { slurmEnvironment, type OverflowSettings } from '../settings.ts'
import { fieldsOf, type Fields } from './slurm-conf.ts'

type Slurm = Parameters<typeof slurmEnvironment>[0] & { readonly signal?: AbortSignal }

const commandMsMax = 120_000

export function programPath(
  { searchPath }: Pick<OverflowSettings, 'searchPath'>,
  name: string,
): string {
  const path = searchPath
    .split(':')
    .map((directory) => resolve('/', directory, name))
    .find(isRealProgram)
  if (path !== undefined) return path
  const what =
    name === localCompiler.command ? `a C compiler, ${name} (${localCompiler.packages}),` : name
  throw new Failure(
    'missing_program',
    `overflow requires ${what} on this machine; it is not in ${searchPath}`,
  )
}

/** Returns the standard output. @throws if the program fails */
export async function outputOf(slurm: Slurm, ...argv: readonly string[]): Promise<string> {
  const env = { ...slurmEnvironment(slurm), SLURM_TIME_FORMAT: '%s' }
  const { code, stdout, stderr } = await run(argv, {
    env,
    cwd: '/',
    timeoutMs: commandMsMax,
    ...(slurm.signal && { signal: slurm.signal }),
  })
  if (code === 0) return stdout
  throw new Failure('command_failed', `${argv.join(' ')}: ${(stderr || stdout).trim()}`)
}

/** Returns the release of slurmd, such as 2411 for Slurm 24.11. */
export async function slurmRelease(slurm: Slurm): Promise<number> {
  const printed = await outputOf(slurm, 'slurmd', '-V')
  const release = Number(/ (\d\d)\.(\d\d)\./.exec(printed)?.slice(1).join(''))
  if (release >= 2011) return release
  throw new Failure(
    'slurm_version',
    `overflow requires Slurm 20.11 or later; found ${printed.trim()}`,
  )
}

/** Returns the running controller's partitions. */
export async function livePartitions(slurm: Slurm): Promise<Fields[]> {
  const printed = await outputOf(slurm, 'scontrol', '--all', '--oneliner', 'show', 'partition')
  return printed
    .split('\n')
    .map(fieldsOf)
    .filter((one) => one.has('partitionname'))
}

export interface LiveNode {
  readonly name: string
  readonly partition: string
  readonly state: string
  readonly cpus: number
  readonly memoryMib: number
  readonly features: readonly string[]
  readonly gres: string
  readonly reason: string
}

/** Returns the running controller's nodes, once for each of their partitions. */
export async function liveNodes(slurm: Slurm): Promise<LiveNode[]> {
  const printed = await outputOf(
    slurm,
    'sinfo',
    '--all',
    '-h',
    '-N',
    '-o',
    '%N|%R|%T|%c|%m|%f|%G|%E',
  )
  return (printed.match(/.+/g) ?? []).map((line) => {
    const [
      name = '',
      partition = '',
      state = '',
      cpus,
      memory,
      features = '',
      gres = '',
      ...reason
    ] = line.split('|')
    return {
      name,
      partition,
      state,
      cpus: Number(cpus),
      memoryMib: Number(memory),
      features: features.split(','),
      gres,
      reason: reason.join('|'),
    }
  })
}

/** Returns the proxy nodes that can start jobs. */
export function upProxyNodes(
  { partition, nodes }: Pick<OverflowSettings, 'partition' | 'nodes'>,
  live: readonly LiveNode[],
): LiveNode[] {
  return live.filter(
    (one) =>
      one.partition === partition &&
      nodes.includes(one.name) &&
      !/down|drain|fail|inval|unknown|maint|\*/.test(one.state),
  )
}
