// `gridnode health`, `metrics` and `version`: the state of a site and of its program, for people,
// cron and monitoring programs.

import { accessSync, constants, existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Finding, HealthResponse } from '../../node/http/api/health.ts'
import type { NodeInfo } from '../../node/http/api/jobs.ts'
import { parseDurationSeconds } from '../../protocol/base/units.ts'
import { wrap, type Command, type Context } from '../base/command.ts'
import { CommandFailure, exitCodes, messageOf, usageFailure } from '../base/failure.ts'
import { age, jsonText, plural, printable } from '../base/output.ts'
import type { Terminal } from '../base/terminal.ts'

export const health: Command = {
  usage: ['[options]'],
  about:
    'Says what is wrong at this site, the gravest first, each with the command that mends it. ' +
    'The first line and the exit code follow the Nagios conventions: 0 OK, 1 WARNING, 2 ' +
    'CRITICAL (also when the daemon is not running or does not respond), 3 UNKNOWN (wrong ' +
    'arguments, no site in the directory, or no permission).',
  options: {
    quiet: { kind: 'flag', short: 'q', help: 'print nothing if all is well, for cron' },
    timeout: {
      kind: 'value',
      short: 't',
      value: 'TIME',
      help: 'wait this long for the daemon (default 10s)',
    },
    'test-mail': {
      kind: 'value',
      value: 'ADDRESS',
      help: 'have the running daemon send a test mail instead',
    },
  },
  examples: [
    ['gridnode health', 'each morning'],
    ['gridnode health --quiet', 'from cron, which mails what is printed'],
    ['gridnode health --test-mail admin@uni.example', 'checks notify.mail; for the administrator'],
  ],
  report: reportFailure,
  run: runHealth,
}

const codes = { ok: 0, warning: 1, critical: 2, unknown: 3 } as const
const timeoutSecondsMax = 120

/** The daemon is not running or does not respond. */
class DaemonDown extends CommandFailure {}

async function runHealth(context: Context): Promise<number> {
  const { args, terminal, json } = context
  if (args.words.length > 0) throw usageFailure(`expected no words, got ${args.words.join(' ')}`)
  const to = args.value('test-mail')
  if (to !== undefined) return sendTestMail(context, to)
  const answer = await requestHealth(context, timeoutSeconds(args.value('timeout') ?? '10'))
  const isQuiet = args.flag('quiet') && answer.state === 'ok'
  if (!isQuiet) await terminal.out.write(json ? jsonText(answer) : healthText(context, answer))
  return codes[answer.state]
}

/** A bare number is seconds, as with every monitoring plugin. */
function timeoutSeconds(text: string): number {
  const seconds = /^\d+$/.test(text) ? Number(text) : parseDurationSeconds(text)
  if (seconds !== undefined && seconds >= 1 && seconds <= timeoutSecondsMax) return seconds
  throw usageFailure(`--timeout: expected 1 to ${timeoutSecondsMax} seconds, got '${text}'`)
}

async function requestHealth(
  { client, directory }: Context,
  seconds: number,
): Promise<HealthResponse> {
  const signal = AbortSignal.timeout(seconds * 1000)
  try {
    const parts: Uint8Array[] = []
    for await (const part of client().bytes('/v1/health', {}, signal)) parts.push(part)
    return JSON.parse(Buffer.concat(parts).toString()) as HealthResponse
  } catch (error) {
    // EAGAIN: the socket's backlog is full, because the daemon accepts no connections.
    if (signal.aborted || (error as NodeJS.ErrnoException).code === 'EAGAIN') {
      throw new DaemonDown(
        codes.critical,
        'timeout',
        `the daemon of ${directory} did not respond within ${seconds} s`,
      )
    }
    const isAway = error instanceof CommandFailure && error.exitCode === exitCodes.unreachable
    if (!isAway || !isAccessibleSite(directory)) throw error
    throw new DaemonDown(codes.critical, error.code, error.message)
  }
}

/** False if the directory is wrong or the caller lacks permission: the daemon may be running. */
function isAccessibleSite(directory: string): boolean {
  if (!existsSync(join(directory, 'gridnode.toml'))) return false
  try {
    accessSync(join(directory, 'node.sock'), constants.W_OK)
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT'
  }
}

/** Monitoring programs read only stdout. */
async function reportFailure(error: unknown, terminal: Terminal, json: boolean): Promise<number> {
  const state = error instanceof DaemonDown ? 'critical' : 'unknown'
  const message = messageOf(error)
  if (json) {
    const code = error instanceof CommandFailure ? error.code : 'internal'
    throw new CommandFailure(codes[state], code, message)
  }
  await terminal.out.write(`${state.toUpperCase()}: ${firstLine(message)}\n`)
  return codes[state]
}

async function sendTestMail({ client, terminal, json }: Context, to: string): Promise<number> {
  const answer = await client().post<{ readonly to: string }>('/v1/mail/test', { to })
  await terminal.out.write(
    json ? jsonText(answer) : `OK: the mail program accepted a test mail to ${printable(to)}\n`,
  )
  return codes.ok
}

function healthText(context: Context, answer: HealthResponse): string {
  const { site, state, findings, peersUp, peersKnown } = answer
  const [worst] = findings
  const told = findings.filter(({ severity }) => severity !== 'info').length
  const condition = findings.some(({ check }) => check === 'drained') ? 'drained' : 'well'
  const summary =
    worst === undefined || state === 'ok'
      ? `${site} is ${condition}, ${peersUp} of ${plural(peersKnown, 'other site')} can be reached`
      : `${worst.text}${told > 1 ? `; and ${told - 1} more` : ''}`
  const lines = findings.map((finding) => findingText(context, finding))
  return `${state.toUpperCase()}: ${firstLine(summary)}\n${lines.join('')}`
}

/** Monitoring programs read the text after a bar as figures, so there must be none. */
function firstLine(text: string): string {
  return printable(text).replaceAll('|', '/').replaceAll(/\s+/g, ' ')
}

function findingText(
  { terminal, style }: Context,
  { check, severity, text, todo, sinceEpochMs }: Finding,
): string {
  const width = Math.min(terminal.out.columns(), 100) - 4
  const paint = severity === 'critical' ? style.red : severity === 'warning' ? style.yellow : plain
  const since = sinceEpochMs === undefined ? '' : ` for ${age(sinceEpochMs, terminal.nowEpochMs())}`
  const words = [...wrap(printable(text), width), ...wrap(`→ ${printable(todo)}`, width)]
  return `\n${paint(severity)} ${check}${since}\n${words.map((line) => `  ${line}\n`).join('')}`
}

function plain(text: string): string {
  return text
}

export const metrics: Command = {
  usage: ['[options]'],
  about:
    'Prints the metrics of the node in the text format of Prometheus: the same as /metrics under ' +
    'metrics.listen in the config, for sites that want no port. The process_* metrics are left ' +
    'out, because node_exporter has its own of those names.',
  options: {},
  examples: [
    ['gridnode metrics | grep problems', 'what is wrong, for a program'],
    [
      'gridnode metrics > /var/lib/node_exporter/gridnode.prom.new && ' +
        'mv /var/lib/node_exporter/gridnode.prom.new /var/lib/node_exporter/gridnode.prom',
      'each minute, for the textfile collector of node_exporter',
    ],
  ],
  run: runMetrics,
}

async function runMetrics({ args, client, terminal, json }: Context): Promise<number> {
  if (json) {
    throw usageFailure(
      "metrics does not support --json; use 'gridnode health --json' for the " +
        "site's state or 'gridnode version --json' for its counters",
    )
  }
  if (args.words.length > 0) throw usageFailure(`expected no words, got ${args.words.join(' ')}`)
  const parts: Uint8Array[] = []
  for await (const part of client().bytes('/v1/metrics')) parts.push(part)
  const text = Buffer.concat(parts).toString()
  await terminal.out.write(text.replaceAll(/^(?:# \w+ )?process_.*\n/gm, ''))
  return exitCodes.done
}

export const version: Command = {
  usage: ['[options]'],
  about:
    'Prints the version of this program and, if it runs, of the node; with --json also what the ' +
    'node has counted.',
  options: {},
  examples: [['gridnode version', 'for a report']],
  run: runVersion,
}

async function runVersion(context: Context): Promise<number> {
  const own = programVersion()
  let node: NodeInfo | undefined
  try {
    node = await context.client().get<NodeInfo>('/v1/info')
  } catch {
    // Without a node, only the program's own version is printed.
  }
  const text = node
    ? `gridnode ${own}\nnode ${node.version} of ${node.site}, process ${node.pid}\n`
    : `gridnode ${own}\n`
  const shown = { version: own, node_js: process.versions.node, ...(node ? { node } : {}) }
  await context.terminal.out.write(context.json ? jsonText(shown) : text)
  return exitCodes.done
}

function programVersion(): string {
  const text = readFileSync(new URL('../../package.json', import.meta.url), 'utf8')
  const { version: own } = JSON.parse(text) as { version: string }
  return own
}
