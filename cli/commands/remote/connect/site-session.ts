// The laptop's end of the messages with one site: sets it up and connects it, or removes it
// [CONNECT-1].

import type { Duplex } from 'node:stream'
import { failure } from '../../../base/failure.ts'
import { printable } from '../../../base/output.ts'
import type { Prompts } from './prompts.ts'
import type { Arrival, Removal, Roster } from './roster.ts'
import type { Switchboard } from './switchboard.ts'
import { openWire, otherVersion, type Hello, type Message, type Setup } from './wire.ts'

export interface Target {
  readonly host: string
  /** The name for a new site. */
  readonly name: string
  readonly settings: readonly string[]
}

export interface SiteSession extends Target {
  readonly board: Switchboard
  readonly roster: Roster
  readonly prompts: Prompts
  readonly signal: AbortSignal
  readonly removal: Removal | undefined
  readonly report: (state: 'up' | 'waiting', message: string) => void
}

/**
 * Resolves only when the site has been removed, with its name if there was one.
 *
 * @throws `not_set_up` if another attempt would fail too, and otherwise `lost`
 */
export function runSite(session: SiteSession, stream: Duplex): Promise<string | undefined> {
  const { host, settings, board, roster, prompts, signal, removal, report } = session
  const { promise, resolve, reject } = Promise.withResolvers<string | undefined>()
  const over = new AbortController()
  let site: string | undefined
  let existing: string | undefined
  let listed: readonly string[] | undefined
  let later: Setup | undefined
  let state: 'new' | 'found' | 'started' | 'up' = 'new'
  const note = (message: string): void => report(state === 'up' ? 'up' : 'waiting', message)

  function end(code?: 'lost' | 'not_set_up', why = ''): void {
    if (over.signal.aborted) return
    over.abort()
    wire.stop()
    if (site !== undefined) board.remove(site)
    return code ? reject(failure(code, why)) : resolve(existing)
  }

  function arrive(name: string, federation: string | undefined, begin: Arrival['start']): void {
    state = 'found'
    const start: Arrival['start'] = (plan) => {
      if (state === 'found') state = 'started'
      begin(plan)
    }
    const why = roster.arrive(host, { site: name, isMember: federation !== undefined, start })
    if (why !== undefined) end('not_set_up', why)
    else if (state === 'found')
      note(`${name} waits for the other hosts, which may have a site to join`)
  }

  function onFound({ site: found, federation }: Message & { kind: 'found' }): void {
    existing = found
    const name = found ?? session.name
    if (removal) return wire.send({ kind: 'remove', isForced: removal.isForced })
    let isFirst = true
    arrive(name, federation, (plan) => {
      const setup: Setup = { kind: 'setup', site: name, canAsk: prompts.canAsk, settings, ...plan }
      if (isFirst) wire.send(setup)
      else later = setup
      isFirst = false
      sendNewNames()
    })
  }

  /** Another setup restarts the daemon. */
  function sendNewNames(): void {
    if (!later?.sites.some((one) => listed?.includes(one) === false)) return
    wire.send(later)
    later = undefined
  }

  function onHello(hello: Hello): void {
    if (state === 'new') return end('not_set_up', otherVersion)
    if (over.signal.aborted) return
    if (site !== undefined) board.remove(site)
    const why = board.add(hello, wire)
    site = why === undefined ? hello.site : undefined
    if (why !== undefined) return end('not_set_up', why)
    state = 'started'
    listed = hello.ownSites
    sendNewNames()
    if (hello.federation !== undefined) roster.noteFederation()
    else if (board.sitesUp().length === 0) note(`${site} joins as soon as another site is up`)
  }

  async function ask(request: Message & { kind: 'prompt' }): Promise<void> {
    const text = await respond(session, request, over.signal)
    if (text !== undefined) wire.send({ kind: 'answer', id: request.id, text })
    else end('not_set_up', removal ? othersRemain : `no response to: ${request.text}`)
  }

  function onMessage(one: Message): void {
    if (one.kind === 'error') end(one.isFinal ? 'not_set_up' : 'lost', one.message)
    else if (one.kind === 'found') onFound(one)
    else if (one.kind === 'hello') onHello(one)
    else if (one.kind === 'progress') note(`${one.isWarning ? 'warning: ' : ''}${one.message}`)
    else if (one.kind === 'prompt') void ask(one)
    else if (one.kind === 'removed' && removal) end()
    else if (site !== undefined) {
      board.receive(site, one)
      if (one.kind !== 'up') return
      state = 'up'
      note(`${site} is up; connected: ${board.sitesUp().join(', ')}`)
    }
  }

  const wire = openWire(stream, {
    onMessage,
    onChannel: (to, frame) => site !== undefined && board.forward(site, to, frame),
    onClose: (why) => end('lost', why),
  })
  signal.addEventListener('abort', () => end('lost', 'stopped'), { signal: over.signal })
  wire.send({ kind: 'inspect' })
  return promise
}

async function respond(
  { host, prompts, removal }: SiteSession,
  { id, text, choices = [] }: Message & { kind: 'prompt' },
  signal: AbortSignal,
): Promise<string | undefined> {
  if (removal && id === 'remove') return (await removal.agree(host, true)) ? 'yes' : undefined
  const list = choices.length > 0 ? ` (${choices.join(', ')})` : ''
  return await prompts.ask(`${host}: ${text}${list} `.split('\n').map(printable).join('\n'), signal)
}

const othersRemain = 'not removed, because another host cannot be'
