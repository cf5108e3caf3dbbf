// `gridnode health`, `metrics` and `version`: report the state of a site and its daemon to users,
// cron and monitoring systems.

import { accessSync, constants, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { FailoverStatus, Finding, HealthResponse } from '../../protocol/api/health.ts'
import type { DaemonInfo } from '../../protocol/api/jobs.ts'
import { parseDurationSeconds, plural } from '../../protocol/base/units.ts'
import { rejectWords } from '../base/arguments.ts'
import { printResult, wrap, type Command, type Context } from '../base/command.ts'
import {
  CommandFailure,
  exitCodes,
  hasCode,
  isUnreachable,
  messageOf,
  usageFailure,
} from '../base/failure.ts'
import { age, jsonText, printable } from '../base/output.ts'
import { hasConfig } from '../base/site-selection.ts'
import type { Terminal } from '../base/terminal.ts'
import type { ProxyFinding } from './overflow/health.ts'

export const health: Command = {
  usage: ['[options]'],
  about:
    'Lists the problems at this site, most severe first, each with a suggested fix. The first ' +
    'line and the exit code follow the Nagios conventions: 0 OK, 1 WARNING, 2 CRITICAL (also ' +
    'if the daemon is not running or does not respond), 3 UNKNOWN (invalid arguments, no site ' +
    "in the directory, or permission denied). To test the compute nodes, use 'gridnode admin probe'.",
  options: {
    quiet: { kind: 'flag', short: 'q', help: 'print nothing if the state is OK (for cron)' },
    timeout: {
      kind: 'value',
      short: 't',
      value: 'TIME',
      help: 'time to wait for the daemon (default: 10s)',
    },
    'test-mail': {
      kind: 'value',
      value: 'ADDRESS',
      help: 'send a test email through the daemon instead',
    },
  },
  examples: [
    ['gridnode health', 'check the site'],
    ['gridnode health --quiet', 'run from cron, which mails any output'],
    [
      'gridnode health --test-mail admin@uni.example',
      'test the notify.mail setting (administrators only)',
    ],
  ],
  report: reportFailure,
  run: runHealth,
}

const codes = { ok: 0, warning: 1, critical: 2, unknown: 3 } as const
const timeoutSecondsMax = 120

type Report = Omit<HealthResponse, 'findings'> & {
  readonly findings: readonly (Finding | ProxyFinding)[]
}

/** The daemon is not running or does not respond. */
class DaemonDown extends CommandFailure {}

async function runHealth(context: Context): Promise<number> {
  const { args, terminal, json } = context
  rejectWords(args)
  const to = args.value('test-mail')
  if (to !== undefined) return sendTestMail(context, to)
  const seconds = timeoutSeconds(args.value('timeout') ?? '10')
  const response = await withOverflow(context, await requestHealth(context, seconds), seconds)
  const isQuiet = args.flag('quiet') && response.state === 'ok'
  if (!isQuiet) await terminal.out.write(json ? jsonText(response) : healthText(context, response))
  return codes[response.state]
}

async function withOverflow(
  context: Context,
  response: HealthResponse,
  seconds: number,
): Promise<Report> {
  const { proxyMachineFindings } = await import('./overflow/health.ts')
  const own = await proxyMachineFindings(context, AbortSignal.timeout(seconds * 1000))
  // A stopped service is the cause of proxy nodes that are down, so it comes first.
  const findings = ['critical', 'warning', 'info'].flatMap((wanted) =>
    [...own, ...response.findings].filter(({ severity }) => severity === wanted),
  )
  const isWorse = response.state === 'ok' && own.some(({ severity }) => severity === 'warning')
  return { ...response, findings, ...(isWorse && { state: 'warning' }) }
}

/** A number without a unit is in seconds, as in other monitoring plugins. */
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
    return await client().call('GET /v1/health', { signal })
  } catch (error) {
    // EAGAIN: the socket's backlog is full, because the daemon accepts no connections.
    if (signal.aborted || (error as NodeJS.ErrnoException).code === 'EAGAIN') {
      throw new DaemonDown(
        codes.critical,
        'timeout',
        `the daemon of ${directory} did not respond within ${seconds} s`,
      )
    }
    if (!isUnreachable(error) || error.code === 'led_elsewhere') throw error
    if (!client().remote && !isAccessibleSite(directory)) throw error
    throw new DaemonDown(codes.critical, error.code, error.message)
  }
}

/** False if the directory is wrong or the caller lacks permission: the daemon may be running. */
function isAccessibleSite(directory: string): boolean {
  if (!hasConfig(directory)) return false
  try {
    accessSync(join(directory, 'node.sock'), constants.W_OK)
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT'
  }
}

/** Reports on stdout, because monitoring systems ignore stderr. */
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
  const response = await client().call('POST /v1/mail/test', { body: { to } })
  await printResult(
    { terminal, json },
    response,
    () => `OK: the mail program accepted a test mail to ${printable(to)}\n`,
  )
  return codes.ok
}

function healthText(context: Context, response: Report): string {
  const { site, state, findings, peersUp, peersKnown } = response
  const [worst] = findings
  const problemCount = findings.filter(({ severity }) => severity !== 'info').length
  const condition = findings.some(({ check }) => check === 'drained') ? 'drained' : 'well'
  const outdated = findings.find(({ check }) => check === 'outdated_hosts')
  const upgrades = outdated ? `, ${outdated.count} must upgrade` : ''
  const summary =
    worst === undefined || state === 'ok'
      ? `${site} is ${condition}, ${peersUp} of ${plural(peersKnown, 'other site')} can be reached${upgrades}`
      : `${worst.text}${problemCount > 1 ? `; and ${problemCount - 1} more` : ''}`
  const lines = findings.map((finding) => findingText(context, finding))
  return `${state.toUpperCase()}: ${firstLine(summary)}\n${failoverText(response)}${lines.join('')}`
}

function failoverText({ failover }: { readonly failover?: FailoverStatus }): string {
  if (!failover) return ''
  const { leader, standby } = failover
  const other = standby ? `standby ${standby.machine} (${standby.version})` : 'no standby'
  return `${printable(`leader ${leader}, ${other}`)}\n`
}

/** Replaces `|`, because monitoring systems parse the text after it as performance data. */
function firstLine(text: string): string {
  return printable(text).replaceAll('|', '/').replaceAll(/\s+/g, ' ')
}

function findingText(
  { terminal, style }: Context,
  { check, severity, text, todo, sinceEpochMs }: Finding | ProxyFinding,
): string {
  const width = Math.min(terminal.out.columns(), 100) - 4
  const paint = severity === 'critical' ? style.red : severity === 'warning' ? style.yellow : plain
  const since = sinceEpochMs === undefined ? '' : ` for ${age(sinceEpochMs, terminal.nowEpochMs())}`
  const wrapped = [...wrap(printable(text), width), ...wrap(`→ ${printable(todo)}`, width)]
  return `\n${paint(severity)} ${check}${since}\n${wrapped.map((line) => `  ${line}\n`).join('')}`
}

function plain(text: string): string {
  return text
}

export const metrics: Command = {
  usage: ['[options]'],
  about:
    "Prints the daemon's metrics in the Prometheus text format. This is an alternative to the " +
    '/metrics endpoint (metrics.listen) for sites that do not want to open a port. The ' +
    'process_* metrics are omitted, because node_exporter exports metrics with the same names.',
  options: {},
  examples: [
    ['gridnode admin metrics | grep problems', 'show the problem counts'],
    [
      'gridnode admin metrics > /var/lib/node_exporter/gridnode.prom.new && ' +
        'mv /var/lib/node_exporter/gridnode.prom.new /var/lib/node_exporter/gridnode.prom',
      'run every minute for the textfile collector of node_exporter',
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
  rejectWords(args)
  const parts: Uint8Array[] = []
  for await (const part of client().bytes('GET /v1/metrics')) parts.push(part)
  const text = Buffer.concat(parts).toString()
  await terminal.out.write(text.replaceAll(/^(?:# \w+ )?process_.*\n/gm, ''))
  return exitCodes.done
}

export const version: Command = {
  usage: ['[options]'],
  about:
    'Prints the version of the client and, if it is running, of the daemon. With --json, the ' +
    "output also includes the daemon's counters.",
  options: {},
  examples: [['gridnode version', 'print the versions, for example for a bug report']],
  run: runVersion,
}

async function runVersion(context: Context): Promise<number> {
  const own = programVersion()
  let node: DaemonInfo | undefined
  try {
    node = await context.client().call('GET /v1/info', { acceptsAnyVersion: true })
  } catch (error) {
    // If the daemon is unreachable, only the client version is printed.
    if (hasCode(error, 'led_elsewhere')) await context.terminal.err.write(`${error.message}\n`)
  }
  const text = node
    ? `gridnode ${own}\ndaemon ${node.version} of ${node.site}, process ${node.pid}\n` +
      failoverText(node)
    : `gridnode ${own}\n`
  const shown = { version: own, node_js: process.versions.node, ...(node ? { node } : {}) }
  return printResult(context, shown, () => text)
}

export function programVersion(): string {
  const text = readFileSync(new URL('../../package.json', import.meta.url), 'utf8')
  const { version: own } = JSON.parse(text) as { version: string }
  return own
}
