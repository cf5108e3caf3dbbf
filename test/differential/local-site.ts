// Runs whole sites and their user's commands inside this process, from the sources of any checkout.
// Only the tasks are separate processes, in the sandbox of the embedded executor.

import { existsSync, mkdirSync, mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { openClient } from '../../cli/base/client.ts'
import type { Terminal } from '../../cli/base/terminal.ts'
import { copyLinkedName, linkedListName } from '../../node/scheduler/processes/input-check.ts'
import { openAgent } from './agent.ts'
import { resultLimits } from './case.ts'
import { openCheckout, type Checkout } from './checkout.ts'
import { fillDisk } from './host-faults.ts'
import { hostName, type Bench, type Host, type Site } from './site.ts'
import { removeTree } from './tree.ts'

/** Counts the runs with linked inputs. */
type Runs = Record<'linked' | 'copied', number>

/** The test has its own network namespace, so these ports are free. */
const [homePort, hostPort] = [7001, 7002]
const offerPollMs = 20
const offerPollsMax = 6_000

/**
 * Jobs without a home run in a copy at a single site, which costs least. The others need two sites.
 * Only one such set can be open at a time.
 */
export async function openLocalSites(options: {
  readonly checkout: string
  readonly parent: string
  readonly runs: Runs
  /** A small file system for the tasks. */
  readonly scratch?: string | undefined
}): Promise<Pick<Bench, 'siteFor'> & { linkAll(isOn: boolean): void } & AsyncDisposable> {
  const checkout = openCheckout(options.checkout)
  const enroll = await checkout.load('node/site/enroll.ts')
  const { start } = await checkout.load('node/start.ts')
  const { runGridnode } = await checkout.load('cli/main.ts')
  // The cases then have staged copies, and copies of a shared tree.
  const { sharingThresholds } = await checkout.load('node/host/data/shared-inputs.ts')
  for (const threshold of Object.values(sharingThresholds)) threshold.entries = 1
  const { largeThresholds: large } = await checkout.load('node/host/data/large-inputs.ts')
  const defaults = { ...large }
  const linkAll = (isOn: boolean): void =>
    void Object.assign(large, isOn ? { fileBytes: 1, totalBytes: 1 } : defaults)
  const stack = new AsyncDisposableStack()
  stack.defer(() => linkAll(false))
  const top = stack.adopt(mkdtempSync(join(options.parent, 'site-')), removeTree)
  const host: Host = { pipes: join(top, 'pipes'), observers: new Map() }
  mkdirSync(host.pipes)
  stack.defer(await observeDriver(checkout, host, options))
  const open = async (
    site: string,
    { port, token, inPlace = false }: { port?: number; token?: string; inPlace?: boolean },
  ): Promise<Site> => {
    const directory = join(top, site)
    await enroll.init({
      directory,
      site,
      listen: port ? [`/ip4/127.0.0.1/tcp/${port}`] : [],
      ...(token === undefined && { found: 'testers' }),
      scheduler: 'embedded',
      // Tasks that overlap in the real directory need not have the result of any serial order.
      cores: inPlace ? 1 : 64,
      memoryBytes: 2 ** 36,
      set: {
        'accounts.shared': 'true',
        'accounts.in_place': String(inPlace),
        'scheduler.sandbox': '"bubblewrap"',
        'scheduler.sandbox_paths': JSON.stringify([host.pipes]),
        'staging.spool_max': `"${2 * resultLimits.bytes}B"`,
        'log.level': '"error"',
        ...(options.scratch && {
          'staging.jobs': JSON.stringify(
            stack.adopt(mkdtempSync(join(options.scratch, 'jobs-')), removeTree),
          ),
        }),
        ...(port && { 'credit.default_limit': '"10000 cr"', 'market.window': '"15s"' }),
      },
    })
    if (token !== undefined) await enroll.join({ directory, token })
    stack.adopt(await start({ directory }), (daemon) => daemon.stop())
    return {
      directory,
      host,
      openAgent: (place) => openAgent(checkout, { directory, terminal: terminalOf(place, []) }),
      async command(args, place) {
        const pieces: Buffer[] = []
        const code = await runGridnode(args, terminalOf(place, pieces))
        return { code, text: Buffer.concat(pieces).toString('latin1') }
      },
    }
  }
  const openPair = async (): Promise<Site> => {
    const home = await open('home.test', { port: homePort, inPlace: true })
    const client = openClient(home.directory)
    const { token } = await client.call('POST /v1/invites', { body: { valid_seconds: 600 } })
    await open(hostName, { port: hostPort, token })
    for (let polls = 0; polls < offerPollsMax; polls++) {
      const offers = await client.call('GET /v1/offers', {})
      if (offers.some(({ site, up }) => site === hostName && up)) return home
      await delay(offerPollMs)
    }
    throw new Error(`the offer of ${hostName} does not arrive`)
  }
  let single: Promise<Site> | undefined
  let pair: Promise<Site> | undefined
  return {
    linkAll,
    siteFor: (mode) =>
      mode === 'home' ? (pair ??= openPair()) : (single ??= open('single.test', {})),
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  }
}

/** Shows each case the submissions of its jobs. Returns the function that ends this. */
async function observeDriver(
  checkout: Checkout,
  { observers }: Host,
  { runs, scratch }: { readonly runs: Runs; readonly scratch?: string | undefined },
): Promise<() => void> {
  const { prototype } = (await checkout.load('node/scheduler/embedded/driver.ts')).EmbeddedDriver
  const { viewArguments } = await checkout.load('node/scheduler/batch/view.ts')
  const [submit, query] = [Reflect.get(prototype, 'submit'), Reflect.get(prototype, 'query')]
  const lost = new Set<string>()
  const filled = new Map<string, () => void>()
  prototype.submit = async function (submission, signal) {
    const { seenAt = '', roots: _, ...plain } = submission
    const { tag, asOwner } = submission
    const directory = asOwner?.innerPrefix.at(-1) ?? seenAt
    const observer = observers.get(/^.*\/home-\w+/.exec(directory)?.[0] ?? '')
    for (const task of submission.tasks) {
      const has = (name: string): boolean => existsSync(join(task.directory, '.gridnode', name))
      if (has(linkedListName)) runs[has(copyLinkedName) ? 'copied' : 'linked']++
    }
    await observer?.onQueued({
      submission,
      disconnect: () => void lost.add(tag),
      fillDisk: (freeBytes) => void filled.set(tag, fillDisk(scratch!, freeBytes)),
      kill: () => this.cancel(tag, 'all', new AbortController().signal),
    })
    if (!observer?.hasBatchView || asOwner) return submit.call(this, submission, signal)
    // The sandbox then serves as a compute node that lacks the user's directories.
    const command = [...viewArguments(seenAt, submission), ...submission.command]
    const layers = submission.roots?.filter(({ kind }) => kind === 'layer') ?? []
    const readOnly = [...(plain.readOnly ?? []), ...layers.map(({ source }) => source)]
    return submit.call(this, { ...plain, command, readOnly }, signal)
  }
  prototype.query = async function (signal) {
    const all = await query.call(this, signal)
    for (const { tag, status } of all) {
      if (status.kind !== 'ended') continue
      filled.get(tag)?.()
      filled.delete(tag)
    }
    return all.map((one) =>
      lost.has(one.tag) && one.status.kind === 'ended'
        ? { ...one, status: { ...one.status, how: 'lost', exitCode: -1 } }
        : one,
    )
  }
  return () => void Object.assign(prototype, { submit, query })
}

function terminalOf(place: Pick<Terminal, 'cwd' | 'env'>, pieces: Buffer[]): Terminal {
  const sink = {
    write: async (data: string | Uint8Array) => void pieces.push(Buffer.from(data)),
    tty: false,
    columns: () => Infinity,
    colors: false,
  }
  const never = () => () => undefined
  return {
    ...place,
    out: sink,
    err: sink,
    nowEpochMs: Date.now,
    sleep: (milliseconds, signal) => delay(milliseconds, undefined, { signal }),
    onInterrupt: never,
    onStop: never,
    onHangup: never,
  }
}
