// `gridnode start --attached`: runs the daemon of a personal site for as long as the ssh connection
// of `gridnode sites connect` lasts, and carries its traffic over that connection [CONNECT-1].
//
// Invariant: the daemon stops gracefully when the connection ends, so that the next connection can
// start it at once, on any login node.

import { createWriteStream, renameSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { Duplex } from 'node:stream'
import { formatJoinToken } from '../../../../protocol/rules/ledger/membership.ts'
import type { Context } from '../../../base/command.ts'
import { exitCodes, failure, messageOf } from '../../../base/failure.ts'
import { hasConfig } from '../../../base/site-selection.ts'
import { loadEnroll } from '../../join.ts'
import { openPeerPorts, type PeerPorts } from './peer-ports.ts'
import { marker, openWire, type Hello, type Message, type Wire } from './wire.ts'

const logBytesMax = 16 * 2 ** 20
/** Output that a stalled connection does not accept must not keep the process alive. */
const exitMs = 5_000
/** These errors need a change by the user. */
const finalCodes: readonly unknown[] = ['not_personal', 'config', 'key', 'exists', 'token']

interface Attachment {
  readonly wire: Wire
  readonly hello: Hello
  readonly ports: PeerPorts
  readonly token: Promise<string>
  readonly ending: AbortController
}

export async function runAttached(context: Context): Promise<number> {
  const { terminal } = context
  const ending = new AbortController()
  const [greeted, token] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()]
  let ports: PeerPorts | undefined
  // The terminal's listener would exit without releasing the site's lock.
  process.stdout.removeAllListeners('error').on('error', () => ending.abort())
  process.stdout.write(marker)
  const onMessage = (message: Message): void => {
    greeted.resolve()
    if (message.kind === 'sites') ports?.setConnected(message.sites)
    else if (message.kind === 'token') token.resolve(message.token)
    else if (message.kind === 'invite') void invite(context, wire, message.site)
  }
  const stream = Duplex.from({ readable: process.stdin, writable: process.stdout })
  const wire = openWire(stream, {
    onMessage,
    onChannel: (site, frame) => ports?.receive(site, frame),
    onClose: () => ending.abort(),
  })
  const undoStop = terminal.onStop(() => ending.abort())
  try {
    await unlessEnded(greeted.promise, ending)
    const hello = await helloOf(context)
    ports = await openPeerPorts(hello, wire.sendChannel)
    wire.send(hello)
    await serve(context, { wire, hello, ports, token: token.promise, ending })
    return exitCodes.done
  } catch (error) {
    if (error === ending.signal.reason) return exitCodes.done
    const isFinal = finalCodes.includes((error as { code?: unknown }).code)
    wire.send({ kind: 'error', message: messageOf(error), isFinal })
    return exitCodes.failed
  } finally {
    undoStop()
    ports?.close()
    wire.stop()
    process.stdin.unref?.()
    setTimeout(() => process.exit(), exitMs).unref()
  }
}

async function helloOf({ directory }: Context): Promise<Hello> {
  const { personalSite } = await import('../../../../node/site/enrollment/existing-site.ts')
  const found = hasConfig(directory) ? await personalSite(directory) : undefined
  if (found) return { kind: 'hello', ...found }
  throw failure(
    'not_personal',
    `${directory} is not a personal site; create one there with 'gridnode init --personal'`,
  )
}

async function serve(context: Context, attachment: Attachment): Promise<void> {
  const { directory, terminal } = context
  const { wire, hello, ports, ending } = attachment
  const federation = hello.federation ?? (await joinFederation(context, attachment))
  const { start } = await import('../../../../node/start.ts')
  const path = join(directory, 'daemon.log')
  const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0
  if (size > logBytesMax) renameSync(path, `${path}.1`)
  const logSink = createWriteStream(path, { flags: 'a', mode: 0o600 }).on('error', () => undefined)
  const fatal = Promise.withResolvers<never>()
  fatal.promise.catch(() => undefined)
  const { signal } = ending
  const peers = ports.addresses
  // The forwarded port would not survive a restart within this process.
  const onClockSetBack = (): void =>
    fatal.reject(new Error('the clock was set back; connect again'))
  const node = await start({
    directory,
    signal,
    logSink,
    peers,
    onClockSetBack,
    onRestartNeeded: (why) => fatal.reject(new Error(`${why}; connect again`)),
    onFatal: fatal.reject,
  })
  const undoHangup = terminal.onHangup(() => node.reload())
  try {
    const port = node.addresses.map(loopbackPort).find((one) => one !== undefined)
    if (port === undefined) {
      throw failure('config', 'network.listen must be ["/ip4/127.0.0.1/tcp/0"] at a personal site')
    }
    ports.serve(port)
    wire.send({ kind: 'up', federation })
    await unlessEnded(fatal.promise, ending)
  } finally {
    undoHangup()
    await node.stop()
  }
}

function loopbackPort(address: string): number | undefined {
  const digits = /^\/ip4\/127\.0\.0\.1\/tcp\/(\d+)/.exec(address)?.[1]
  return digits === undefined ? undefined : Number(digits)
}

async function joinFederation(
  { directory }: Context,
  { token, ports, ending }: Attachment,
): Promise<string> {
  const enroll = await loadEnroll()
  const parsed = enroll.parseToken(await unlessEnded(token, ending))
  // The addresses in the token are those of the sponsor's own machine.
  const addresses = [...(ports.addresses.get(parsed.sponsor) ?? [])]
  await enroll.join({ directory, token: formatJoinToken({ ...parsed, addresses }) })
  return parsed.federation
}

async function invite(context: Context, wire: Wire, site: string): Promise<void> {
  try {
    const body = { valid_seconds: 600, note: site }
    const { token } = await context.client().call('POST /v1/invites', { body })
    wire.send({ kind: 'token', site, token })
  } catch (error) {
    const message = `cannot invite ${site}: ${messageOf(error)}`
    wire.send({ kind: 'error', message, isFinal: true })
  }
}

/** @throws the reason of the abort */
function unlessEnded<T>(promise: Promise<T>, { signal }: AbortController): Promise<T> {
  signal.throwIfAborted()
  return new Promise((resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true })
    promise.then(resolve, reject)
  })
}
