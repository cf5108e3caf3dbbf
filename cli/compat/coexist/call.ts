// Describes a batch command that may run in gridnode and in the site's own scheduler, and runs it
// on either side.

import type { Context } from '../../base/command.ts'
import { failure } from '../../base/failure.ts'
import {
  captureRealCommand,
  endWithRealCommand,
  findRealCommand,
  runRealCommand,
} from '../../base/real-command.ts'
import type { Sink } from '../../base/terminal.ts'
import { siteNames } from '../../batch/site-names.ts'
import type { Parsed } from '../batch/getopt.ts'
import type { Flavor } from '../batch/version-help.ts'

export interface Request {
  readonly context: Context
  readonly flavor: Flavor
  readonly name: string
  readonly args: readonly string[]
  /** gridnode's implementation of the command. */
  own(context: Context, args: readonly string[]): Promise<number>
}

export interface Call extends Request {
  /** The scheduler's command. */
  readonly path: string
  readonly scheduler: string
  readonly site: string
}

/** A command without a route runs only in the scheduler. */
export type Routes = Readonly<Record<string, (call: Call) => Promise<number>>>

/** The streams have one character per byte, so that output in any encoding is preserved. */
export interface Output {
  readonly code: number
  readonly out: string
  readonly err: string
}

/** gridnode's name as a queue and as a cluster. */
export const federationName = 'gridnode'

/** Must be the command's last step. Returns `ownCode` if the scheduler's command succeeds. */
export async function runReal(
  { context, path, args }: Call,
  changed = args,
  ownCode = 0,
): Promise<number> {
  const run = ownCode === 0 ? endWithRealCommand : runRealCommand
  return (await run(context.terminal, path, changed)) || ownCode
}

/** Runs one of the scheduler's commands, and returns its output. */
export async function askReal(call: Call, name: string, args: readonly string[]): Promise<Output> {
  const { terminal } = call.context
  const path = name === call.name ? call.path : findRealCommand(terminal, name, call.scheduler)
  if (path === undefined) throw failure('not_run', `the scheduler's ${name} is not in PATH`)
  // Slurm would otherwise abbreviate long task lists.
  const env = { SLURM_BITSTR_LEN: '0', ...terminal.env }
  const { code, out, err } = await captureRealCommand({ env, cwd: terminal.cwd }, path, args, '')
  return { code, out: out.toString('latin1'), err: err.toString('latin1') }
}

/** Like `askReal`, but returns the standard output, and throws unless the command succeeded. */
export async function listReal(
  call: Call,
  name: string,
  args: readonly string[],
  noJobs?: RegExp,
): Promise<string> {
  const { code, out, err } = await askReal(call, name, args)
  if (code === 0 || noJobs?.test(err)) return out
  throw failure('not_run', `cannot list the scheduler's jobs: ${err.trim()}`)
}

/** Returns a context that collects the output in `streams`. */
export function capturing(context: Context, streams: { out: string; err: string }): Context {
  const sink = (name: 'out' | 'err'): Sink => ({
    write: async (data) => void (streams[name] += Buffer.from(data).toString('latin1')),
    tty: false,
    columns: () => Infinity,
    colors: false,
  })
  return { ...context, terminal: { ...context.terminal, out: sink('out'), err: sink('err') } }
}

export async function print(
  { context: { terminal } }: Call,
  { out = '', err = '' }: Partial<Output>,
): Promise<void> {
  if (out !== '') await terminal.out.write(Buffer.from(out, 'latin1'))
  if (err !== '') await terminal.err.write(Buffer.from(err, 'latin1'))
}

/** Returns the options as arguments, without the operands and the options in `omitted`. */
export function optionWords({ given }: Parsed, ...omitted: readonly string[]): string[] {
  return given.flatMap(({ name, words = [] }) => (omitted.includes(name) ? [] : words))
}

/** Returns whether one of the values, which may be lists, names gridnode's queue or a site. */
export async function namesFederation(
  { context }: Call,
  values: readonly string[],
): Promise<boolean> {
  const names = values.flatMap((value) => value.toLowerCase().split(/[,@\s]/))
  if (names.includes(federationName)) return true
  if (names.length === 0) return false
  return (await siteNames(context)).known.some((site) => names.includes(site))
}

/** Routes a query about the cluster to the scheduler, unless `places` name the federation. */
export async function aboutCluster(call: Call, places: readonly string[]): Promise<number> {
  return (await namesFederation(call, places)) ? call.own(call.context, call.args) : runReal(call)
}

/** Routes a query about hosts, in which the host `gridnode` means all sites. */
export async function aboutHosts(call: Call): Promise<number> {
  const hosts = call.args.filter((word) => !word.startsWith('-'))
  if (!(await namesFederation(call, hosts))) return runReal(call)
  return call.own(
    call.context,
    call.args.filter((word) => word !== federationName),
  )
}
