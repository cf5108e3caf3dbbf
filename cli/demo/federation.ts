// Creates the demo federation with the commands that an administrator would use: three local sites
// that differ in size, speed and price.

import { readFileSync } from 'node:fs'
import type { InviteResponse } from '../../protocol/api/site.ts'
import { infoIfRunning } from '../base/client.ts'
import { cut, printable } from '../base/output.ts'
import type { DemoUser } from './demo-user.ts'
import type { Daemon, Processes } from './processes.ts'
import type { Screen } from './screen.ts'
import { pollUntil } from './waiting.ts'

interface SiteSpec {
  readonly site: string
  readonly cores: number
  readonly memory: string
  readonly set: Readonly<Record<string, string>>
}

/** The first site founds the federation and is the home of all jobs. */
const specs: readonly [SiteSpec, ...SiteSpec[]] = [
  {
    site: 'alder',
    cores: 2,
    memory: '1GiB',
    // On a busy machine, a daemon can stall for many seconds, and the demo needs every bid. The
    // window closes early once every site has responded.
    set: {
      'tariff.task': '"0.01 cr"',
      'tariff.core_hour': '"1 cr"',
      'scheduler.speed': '1.0',
      'market.window': '"2m"',
    },
  },
  {
    site: 'birch',
    cores: 4,
    memory: '4GiB',
    set: { 'tariff.task': '"0.02 cr"', 'tariff.core_hour': '"1.6 cr"', 'scheduler.speed': '1.5' },
  },
  {
    site: 'cedar',
    cores: 3,
    memory: '2GiB',
    set: {
      'tariff.task': '"0.005 cr"',
      'tariff.core_hour': '"0.6 cr"',
      'scheduler.speed': '0.8',
      'staging.spool_max': '"8MiB"',
    },
  },
]

export const home = specs[0].site
export const siteNames: readonly string[] = specs.map(({ site }) => site)
const federationName = 'grove'
const startSeconds = 600
const discoverySeconds = 600

/** The state shared by all sections of the demo. */
export interface Demo {
  readonly screen: Screen
  readonly processes: Processes
  readonly user: DemoUser
  readonly directory: string
  readonly signal: AbortSignal
}

/** Creates, starts and joins the sites, and waits until each has the offers of all the others. */
export async function createFederation(demo: Demo): Promise<void> {
  const { detail } = demo.screen
  for (const spec of specs) await detail.command(initArguments(spec))
  await Promise.all(specs.map((spec) => runInSubprocess(demo, initArguments(spec))))
  await detail.line()
  await detail.paragraph(
    `${home} founds the federation, starts, and invites the other sites. Each token admits one ` +
      'site, which verifies the signed history of the federation before it joins.',
  )
  await detail.line()
  await detail.command(['start', '--dir', home])
  await startSite(demo, home)
  const others = specs.slice(1).map(({ site }) => site)
  for (const site of others) await joinSite(demo, site)
  for (const site of others) await detail.command(['start', '--dir', site])
  await Promise.all(others.map((site) => startSite(demo, site)))
  await approveNewMembers(demo)
  const what = 'the sites to exchange offers'
  const { signal } = demo
  await pollUntil({ what, seconds: discoverySeconds, signal }, () => allConnected(demo))
}

function initArguments({ site, cores, memory, set }: SiteSpec): string[] {
  return [
    'init',
    '--dir',
    site,
    ...(site === home ? ['--found', federationName] : []),
    '--listen',
    '/ip4/127.0.0.1/tcp/0',
    '--cores',
    String(cores),
    '--memory',
    memory,
    // All sites run as the same user, and the demo must work without bubblewrap.
    '--set',
    'accounts.shared=true',
    // A bid must outlast the bidding window of the home.
    '--set',
    'market.bid_validity="5m"',
    ...Object.entries(set).flatMap(([key, value]) => ['--set', `${key}=${value}`]),
    site,
  ]
}

async function joinSite(demo: Demo, site: string): Promise<void> {
  const { screen, user } = demo
  await screen.detail.line(
    screen.style.cyan(`$ gridnode admin invite --dir ${home} | gridnode join --dir ${site} -`),
  )
  const { token } = await user.json<InviteResponse>(home, ['admin', 'invite'])
  const output = await runInSubprocess(demo, ['join', '--dir', site, '-'], token)
  await screen.detail.line(output.split('\n')[0])
}

/** Inviting and joining approve all other pairs. */
async function approveNewMembers({ screen, user, signal }: Demo): Promise<void> {
  const [earlier, later] = [siteNames[1]!, siteNames[2]!]
  await pollUntil(
    { what: `${earlier} to learn of ${later}`, seconds: discoverySeconds, signal },
    async () =>
      (await user.client(earlier).call('GET /v1/peers')).find(({ site }) => site === later),
  )
  const words = ['sites', 'federation', 'approve', later]
  await screen.detail.command([...words, '--dir', earlier])
  await user.json(earlier, words)
}

/** Runs a command that loads the daemon's code, which needs a separate process. */
async function runInSubprocess(demo: Demo, args: readonly string[], stdin = ''): Promise<string> {
  const { code, out, err } = await demo.processes.run(args, { signal: demo.signal, stdin })
  if (code === 0) return out
  throw new Error(`gridnode ${args.join(' ')} exited with code ${code}: ${err.trim()}`)
}

async function startSite(demo: Demo, site: string): Promise<void> {
  demo.processes.startDaemon(site)
  const what = `the daemon of ${site} to respond`
  const probe = () => infoIfRunning(demo.user.client(site))
  await pollUntil({ what, seconds: startSeconds, signal: demo.signal }, probe)
}

async function allConnected(demo: Demo): Promise<true | undefined> {
  for (const site of siteNames) {
    const client = demo.user.client(site)
    const offers = await client.call('GET /v1/offers')
    const peers = await client.call('GET /v1/peers')
    const others = siteNames.filter((name) => name !== site)
    const connected =
      siteNames.every((name) => offers.some((row) => row.site === name && row.up)) &&
      others.every((name) =>
        peers.some(
          (row) =>
            row.site === name &&
            row.state === 'up' &&
            row.undelivered === 0 &&
            row.creditGiven !== '0' &&
            row.creditReceived !== '0',
        ),
      )
    if (!connected) return undefined
  }
  return true
}

const logLinesShown = 8
const logColumns = 200

/** Returns the last lines of a daemon's log, abbreviated for an error report. */
export function lastLogLines({ logPath }: Daemon): string[] {
  let text: string
  try {
    text = readFileSync(logPath, 'utf8')
  } catch {
    return []
  }
  const lines = text
    .split('\n')
    .filter((line) => line !== '')
    .slice(-logLinesShown)
  return lines.map((line) => cut(printable(formatLogLine(line)), logColumns))
}

/** Formats a log record as `12:04:31 warn: message key=value`. Other lines are unchanged. */
function formatLogLine(line: string): string {
  try {
    const { at, level, text, ...fields } = JSON.parse(line) as Readonly<Record<string, unknown>>
    const rest = Object.entries(fields).map(([key, value]) => `${key}=${JSON.stringify(value)}`)
    const prefix = level === 'info' ? '' : `${String(level)}: `
    return [String(at).slice(11, 19), `${prefix}${String(text)}`, ...rest].join(' ')
  } catch {
    return line
  }
}
