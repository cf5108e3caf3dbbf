// `gridnode start --attached`: runs the daemon of a personal site for as long as the ssh connection
// of `gridnode sites connect` lasts, and carries its traffic over that connection [CONNECT-1].
//
// Invariant: the daemon stops gracefully when the connection ends, so that the next connection can
// start it at once, on any login node.

import { createWriteStream, renameSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { codeOf } from '../../../../node/system/failure.ts'
import { formatJoinToken } from '../../../../protocol/rules/ledger/membership.ts'
import type { Context } from '../../../base/command.ts'
import { exitCodes, failure, isUnreachable, messageOf } from '../../../base/failure.ts'
import { hasConfig } from '../../../base/site-selection.ts'
import { parseSettings } from '../../init.ts'
import { loadEnroll } from '../../join.ts'
import { openPeerPorts, type PeerPorts } from './peer-ports.ts'
import { completeSetup } from './site/first-run.ts'
import { openLaptop, type Laptop } from './site/laptop.ts'
import { claimUserDirectories, removeAll } from './site/remove.ts'
import { watchSpace } from './site/watch-space.ts'
import { otherVersion, type Hello, type Setup } from './wire.ts'

const logBytesMax = 16 * 2 ** 20
/** Output that a stalled connection does not accept must not keep the process alive. */
const exitMs = 5_000
/** These errors need a change by the user. */
const finalCodes: readonly unknown[] = ['not_personal', 'config', 'key', 'exists', 'token', 'usage']
const retryMs = { min: 2_000, max: 30_000 }
const adjustmentsMax = 6

interface Attachment {
  readonly laptop: Laptop
  readonly ports: PeerPorts
  readonly ending: AbortController
  readonly token: PromiseWithResolvers<string>
  /** Resolved to restart the daemon. */
  restart: PromiseWithResolvers<void>
  adjustments: number
}

export async function runAttached(context: Context): Promise<number> {
  const ending = new AbortController()
  const laptop: Laptop = openLaptop({
    onMessage(message) {
      if (message.kind === 'sites') ports.setConnected(message.sites)
      else if (message.kind === 'token') {
        attachment.token.resolve(message.token)
        // Another attempt uses the latest token.
        attachment.token.promise = Promise.resolve(message.token)
      } else if (message.kind === 'invite') void invite(context, attachment, message.site)
    },
    onChannel: (site, frame) => ports.receive(site, frame),
    onClose: () => ending.abort(),
  })
  const { wire } = laptop
  const ports = openPeerPorts(wire.sendChannel)
  const [token, restart] = [Promise.withResolvers<string>(), Promise.withResolvers<void>()]
  const attachment: Attachment = { laptop, ports, ending, token, restart, adjustments: 0 }
  const undoStop = context.terminal.onStop(() => ending.abort())
  try {
    await unlessEnded(laptop.request(), ending)
    const found = hasConfig(context.directory) ? await helloOf(context) : undefined
    wire.send({ kind: 'found', site: found?.site, federation: found?.federation })
    const request = await unlessEnded(laptop.request(), ending)
    if (request.kind === 'remove') {
      const confirm = () => unlessEnded(laptop.ask('remove', '', ['yes']), ending)
      if (found) await removeAll(context, laptop, { ...request, confirm })
      wire.send({ kind: 'removed' })
      return exitCodes.done
    }
    if (request.kind !== 'setup') throw failure('usage', otherVersion)
    return await keepServing(context, attachment, request)
  } catch (error) {
    if (error === ending.signal.reason) return exitCodes.done
    const isFinal = finalCodes.includes(codeOf(error))
    wire.send({ kind: 'error', message: withRemedy(error), isFinal })
    return exitCodes.failed
  } finally {
    undoStop()
    ports.close()
    wire.stop()
    process.stdin.unref?.()
    setTimeout(() => process.exit(), exitMs).unref()
  }
}

async function followSetups(
  attachment: Attachment,
  onSetup: (setup: Setup) => void,
): Promise<void> {
  for (;;) {
    const request = await attachment.laptop.request()
    if (request.kind !== 'setup') continue
    onSetup(request)
    attachment.restart.resolve()
  }
}

/** [SETUP-7] The daemon restarts within this process, because a new login may need a password. */
async function keepServing(context: Context, attachment: Attachment, first: Setup): Promise<never> {
  const { laptop, ending } = attachment
  let latest = first
  void followSetups(attachment, (setup) => (latest = setup))
  let applied: Setup | undefined
  let failed = { message: '', waitMs: 0 }
  for (;;) {
    attachment.restart = Promise.withResolvers()
    const setup = latest
    try {
      if (setup !== applied) await unlessEnded(applySetup(context, setup, laptop), ending)
      applied = setup
      await serve(context, attachment, () => (failed.message = ''))
    } catch (error) {
      if (ending.signal.aborted || finalCodes.includes(codeOf(error))) throw error
      const message = `the daemon is down, and starts as soon as it can: ${withRemedy(error)}`
      if (message !== failed.message)
        laptop.wire.send({ kind: 'progress', message, isWarning: true })
      failed = { message, waitMs: Math.min(retryMs.max, 2 * failed.waitMs || retryMs.min) }
      await unlessEnded(context.terminal.sleep(failed.waitMs, ending.signal), ending)
    }
  }
}

async function applySetup(context: Context, setup: Setup, laptop: Laptop): Promise<void> {
  const { directory } = context
  const { prepareSite } = await import('../../../../node/site/personal/create-site.ts')
  const isNew = !hasConfig(directory)
  await prepareSite({ ...setup, directory, set: parseSettings(setup.settings) }, laptop)
  if (isNew) claimUserDirectories(context)
}

function withRemedy(error: unknown): string {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if (['ENOSPC', 'EDQUOT', 'DISK_FULL'].includes(codeOf(cause)))
      return 'the disk or your quota is full; delete some of your files in your home or scratch directory. No job is lost.'
  }
  return messageOf(error)
}

async function helloOf({ directory }: Context): Promise<Hello> {
  const { personalSite } = await import('../../../../node/site/enrollment/existing-site.ts')
  const found = hasConfig(directory) ? await personalSite(directory) : undefined
  if (found) return { kind: 'hello', ...found }
  const remedy = hasConfig(directory)
    ? 'move it away, or set GRIDNODE_DIR there to another directory'
    : "create one there with 'gridnode init --personal'"
  throw failure('not_personal', `${directory} is not a personal site; ${remedy}`)
}

/** Returns when the daemon must restart. */
async function serve(context: Context, attachment: Attachment, onUp: () => void): Promise<void> {
  const { directory, terminal } = context
  const { laptop, ports, ending, restart } = attachment
  const hello = await helloOf(context)
  await ports.listen(hello)
  laptop.wire.send(hello)
  const federation = hello.federation ?? (await joinFederation(context, attachment))
  if (federation === undefined) return
  const { start } = await import('../../../../node/start.ts')
  const path = join(directory, 'daemon.log')
  const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0
  if (size > logBytesMax) renameSync(path, `${path}.1`)
  const logSink = createWriteStream(path, { flags: 'a', mode: 0o600 }).on('error', () => undefined)
  restart.promise.catch(() => undefined)
  using _ = { [Symbol.dispose]: () => void logSink.end() }
  const node = await start({
    directory,
    signal: ending.signal,
    logSink,
    peers: ports.addresses,
    onProgress: laptop.report,
    onClockSetBack: () => restart.reject(new Error('the clock was set back')),
    onRestartNeeded: () => restart.resolve(),
    onFatal: restart.reject,
  })
  const stopping = new AbortController()
  const undoHangup = terminal.onHangup(() => node.reload())
  try {
    const port = node.addresses.map(loopbackPort).find((one) => one !== undefined)
    if (port === undefined) {
      throw failure('config', 'network.listen must be ["/ip4/127.0.0.1/tcp/0"] at a personal site')
    }
    ports.serve(port)
    laptop.wire.send({ kind: 'up', federation })
    onUp()
    void watchSpace(context, laptop, stopping.signal)
    void completeSetup({
      ...hello,
      context,
      owner: laptop,
      signal: stopping.signal,
      mayAdjust: attachment.adjustments < adjustmentsMax,
      reload: () => node.reload(),
      restart() {
        attachment.adjustments += 1
        stopping.abort()
        restart.resolve()
      },
    })
    await unlessEnded(restart.promise, ending)
  } finally {
    stopping.abort()
    ports.serve(undefined)
    undoHangup()
    await node.stop()
  }
}

function loopbackPort(address: string): number | undefined {
  const digits = /^\/ip4\/127\.0\.0\.1\/tcp\/(\d+)/.exec(address)?.[1]
  return digits === undefined ? undefined : Number(digits)
}

/** Returns undefined if another setup arrives first. */
async function joinFederation(
  { directory }: Context,
  { token, ports, ending, restart }: Attachment,
): Promise<string | undefined> {
  const enroll = await loadEnroll()
  const text = await unlessEnded(Promise.race([token.promise, restart.promise]), ending)
  if (!text) return undefined
  const parsed = enroll.parseToken(text)
  // The addresses in the token are those of the sponsor's own machine.
  const addresses = [...(ports.addresses.get(parsed.sponsor) ?? [])]
  await enroll
    .join({ directory, token: formatJoinToken({ ...parsed, addresses }) })
    .catch((error: unknown) => {
      if (codeOf((error as Error).cause) !== 'refused:name-taken') throw error
      throw failure(
        'exists',
        `${messageOf(error)}. A removed site keeps its name: run 'gridnode sites connect --remove HOST' ` +
          'for this host only, and connect it as NEWNAME=HOST',
      )
    })
  return parsed.federation
}

async function invite(context: Context, { laptop: { wire }, ending }: Attachment, site: string) {
  while (!ending.signal.aborted) {
    try {
      const body = { valid_seconds: 600, note: site }
      const { token } = await context.client().call('POST /v1/invites', { body })
      return wire.send({ kind: 'token', site, token })
    } catch (error) {
      const message = `cannot invite ${site}: ${messageOf(error)}`
      if (!isUnreachable(error)) return wire.send({ kind: 'error', message, isFinal: true })
      // The daemon is restarting.
      await context.terminal.sleep(retryMs.min)
    }
  }
}

/** @throws the reason of the abort */
function unlessEnded<T>(promise: Promise<T>, { signal }: AbortController): Promise<T> {
  signal.throwIfAborted()
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason as Error)
    signal.addEventListener('abort', onAbort)
    void promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort))
  })
}
