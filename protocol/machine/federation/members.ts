// Admits new sites and keeps the member list up to date with the other members. Any member may
// sponsor, and everybody checks the chain of admissions from the founder [PEER-1].

import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { tentative } from '../../base/tables.ts'
import {
  admitMember,
  isMember,
  isOwnStatement,
  issueStatement,
  logPublic,
  type LedgerTables,
} from '../../rules/ledger/ledger.ts'
import {
  encodeJoinAnswer,
  readAddresses,
  readJoinRequest,
  secretHashOf,
  type JoinRequest,
} from '../../rules/ledger/membership.ts'
import { parseStatement } from '../../rules/ledger/statement.ts'
import { openHead, publicKey } from '../../rules/ledger/tables.ts'
import { isRetired, noteSources } from '../ledger/credit-limits.ts'
import { askCounter, grantCredit, onPeerUp as deliverOnUp } from '../ledger/delivery.ts'
import { onOldStatement } from '../ledger/evidence-search.ts'
import {
  hasUnissuedEvidence,
  issueEvidenceAbout,
  onPeerDown as forgetShown,
  sendEvidenceKnown,
} from '../ledger/evidence.ts'
import { visitWitness } from '../ledger/head-visits.ts'
import { askHead, isChallenged, passHeads } from '../ledger/heads.ts'
import {
  answerSummary,
  enterRoster,
  everySite,
  membersDigest,
  namesOn,
  nextUp,
  offerSummary,
  openRoster,
  pageOf,
  rosterOf,
  type Page,
} from '../links/directory.ts'
import { isQuarantined, quarantine } from '../links/quarantine.ts'
import {
  isMesh,
  isNear,
  onPeerDown as keepReached,
  onPeerUp as noteReached,
  reachOpen,
  seekClosers,
} from '../links/reach.ts'
import { whyNoPublicStatements, whyNoUrgentStatements } from '../links/readiness.ts'
import type { Answer } from '../model/effects.ts'
import type { EventOf } from '../model/events.ts'
import type { MessageOf } from '../model/messages.ts'
import type { MemberRecord } from '../model/tables.ts'
import { answer, change, count, send, setTimer, type Turn } from '../model/turn.ts'
import { charterDigest, sendCharter } from './charter.ts'
import { forgetOffers } from './offers.ts'

const exchangeMs = 15_000
/** A message with more members is for a site that catches up, and is not passed on. */
const newsMax = 8
/** The first connections after a start compare all members, later ones one page. */
const wholeUpTo = 3
/** Leaves room for the message's other bytes, in any alphabet. */
const membersCharactersMax = limits.messageBytes / 4
/** Leaves room for later keys, and for escaped line ends. */
const answerCharactersMax = limits.messageBytes / 2

export function onStarted(turn: Turn, event: EventOf<'started'>): void {
  turn.view.put('addresses', 'own', event.addresses)
  const { site } = turn.self
  change(turn, 'members', site, { addresses: event.addresses })
  openRoster(turn.view)
  turn.effects.push({ kind: 'connectMembers' })
  noteSources(turn)
  for (const member of turn.self.credit.limits.keys()) grantCredit(turn, member)
  reachOpen(turn)
  setTimer(turn, 'exchange/', turn.now + exchangeMs)
}

export function onPeerUp(turn: Turn, site: SiteName): void {
  if (!isMember(turn.view, site)) return
  turn.view.put('links', site, { up: true, sentThrough: 0, heard: false, told: false })
  noteReached(turn, site)
  if (turn.view.get('departed', site)?.kind === 'closed') turn.view.remove('departed', site)
  // Other sites link for a purpose, and learn the rest from their own neighbours.
  if (isNear(turn, site)) {
    // First of all: an old database must be found out before it issues anything.
    askHead(turn, site)
    const links = [...turn.view.entries('links')].length
    sendSummary(turn, site, links <= wholeUpTo ? everySite : pageOf(turn.view, links))
    sendEvidenceKnown(turn, site)
  } else {
    passHeads(turn, site)
    if (isChallenged(turn, site)) askHead(turn, site)
  }
  // The config may have changed since the peer was heard.
  if (turn.view.get('heardPeers', site)) grantCredit(turn, site)
  deliverOnUp(turn, site)
}

export function onPeerDown(turn: Turn, site: SiteName): void {
  turn.view.remove('links', site)
  forgetShown(turn, site)
  keepReached(turn, site)
}

/** [DIRECTORY-2] Compares with one neighbour after the other, so that the cost does not grow. */
export function onExchange(turn: Turn): void {
  setTimer(turn, 'exchange/', turn.now + exchangeMs)
  const round = Math.floor(turn.now / exchangeMs)
  const page = pageOf(turn.view, round)
  forgetOffers(turn, page)
  reachOpen(turn)
  seekClosers(turn, page)
  visitWitness(turn, round)
  const names = rosterOf(turn.view)
  // After a start the time decides who is the first.
  const last = turn.view.get('exchanged', 'last') ?? names[round % names.length] ?? ''
  const next = nextUp(turn.view, last, (site) => isNear(turn, site))
  if (!next) return
  turn.view.put('exchanged', 'last', next)
  sendSummary(turn, next, page)
  sendEvidenceKnown(turn, next)
  askHead(turn, next)
  passHeads(turn, next)
  // [DELIVER-3] The peer's counter may have been lost, and without it no work is begun.
  if (!turn.view.get('heardPeers', next)) askCounter(turn, next)
}

function sendSummary(turn: Turn, to: SiteName, page: Page): void {
  const { view } = turn
  const members = membersDigest(view, page)
  const offers = offerSummary(view, page)
  send(turn, to, { kind: 'summary', ...page, members, charter: charterDigest(view), offers })
}

export function onSummary(turn: Turn, from: SiteName, message: MessageOf<'summary'>): void {
  if (message.members !== membersDigest(turn.view, message)) sendMembers(turn, from, message)
  if (message.charter !== charterDigest(turn.view)) sendCharter(turn, from)
  answerSummary(turn, from, message)
}

function sendMembers(turn: Turn, to: SiteName, page: Page): void {
  let [group, characters]: [Told[], number] = [[], 0]
  for (const site of namesOn(turn.view, page)) {
    const told = toldOf(turn.view.get('members', site)!)
    const size = charactersOf(told)
    if (group.length === 200 || (group.length > 0 && characters + size > membersCharactersMax)) {
      send(turn, to, { kind: 'members', members: group })
      ;[group, characters] = [[], 0]
    }
    group.push(told)
    characters += size
  }
  if (group.length > 0) send(turn, to, { kind: 'members', members: group })
}

/** Sends our own membership, with every epoch that we have begun. */
export function sendOwnMember(turn: Turn, to: SiteName): void {
  const own = turn.view.get('members', turn.self.site)
  if (own) send(turn, to, { kind: 'members', members: [toldOf(own)] })
}

type Told = MessageOf<'members'>['members'][number]

function toldOf({ genesis, policy, addresses, renewals }: MemberRecord): Told {
  return { genesis, policy, addresses: readAddresses(addresses), renewals }
}

/** Members that another member passes on. Each of them is checked. */
export function onMembers(turn: Turn, from: SiteName, message: MessageOf<'members'>): void {
  // A sponsor may come after the site that it admitted. So the list is read again while something
  // new is found; the rest comes with the next list.
  let waiting = message.members
  const before = waiting.map((member) => renewalsKnown(turn, member))
  for (let learnt = true, turns = 0; learnt && waiting.length > 0 && turns < 16; turns++) {
    // Its later keys may have admitted the members after it.
    const left = waiting.filter((member) => {
      const isKnown = learnMember(turn, member)
      if (isKnown) renew(turn, from, member)
      return !isKnown
    })
    learnt = left.length < waiting.length
    waiting = left
  }
  for (const _ of waiting) count(turn, 'member_refused')
  if (waiting.length < message.members.length) turn.effects.push({ kind: 'connectMembers' })
  const isNews = (member: Told, at: number): boolean =>
    renewalsKnown(turn, member) > (before[at] ?? -1)
  if (before.length <= newsMax) passOn(turn, from, message.members.filter(isNews))
}

/** [PEER-6] Where not all are linked to all, news go from neighbour to neighbour. */
function passOn(turn: Turn, from: SiteName, news: readonly Told[]): void {
  if (news.length === 0 || isMesh(turn)) return
  for (const [peer] of turn.view.entries('links')) {
    const site = peer as SiteName
    if (site !== from && isNear(turn, site)) send(turn, site, { kind: 'members', members: news })
  }
}

/** How many later epochs and keys we know of a member; -1 if it is none. */
function renewalsKnown({ view }: Turn, told: Told): number {
  const parsed = parseStatement(told.genesis)
  const statement = parsed.ok ? parsed.value.statement : undefined
  if (statement?.kind !== 'genesis') return -1
  return view.get('members', statement.from)?.renewals.length ?? -1
}

/** [PEER-3] Logs later epochs and keys of a member. Its own root key must have signed them. */
function renew(turn: Turn, from: SiteName, told: Told): void {
  const { view, self } = turn
  const parsed = parseStatement(told.genesis)
  const said = parsed.ok ? parsed.value.statement : undefined
  if (said?.kind !== 'genesis') return
  for (const note of told.renewals) {
    const member = view.get('members', said.from)
    const one = parseStatement(note)
    if (!member || !one.ok) return count(turn, 'member_refused')
    const { statement } = one.value
    const isRenewal =
      (statement.kind === 'genesis' || statement.kind === 'key') && statement.from === said.from
    if (!isRenewal) return count(turn, 'member_refused')
    const known = view.get('ledgerPublics', publicKey(said.from, statement.e, statement.n))
    // The root key has signed two different statements with one number.
    if (known && known.sid !== one.value.sid && statement.kind === 'key') onOldStatement(turn, note)
    if (known) continue
    if (said.from === self.site && statement.e >= openHead(view).epoch) {
      if (!isOwnStatement(view, self.site, note)) return count(turn, 'member_refused')
      return quarantine(
        turn,
        from,
        `it has shown a ${statement.kind} of ours of epoch ` +
          `${statement.e} that our ledger lacks`,
      )
    }
    const logged = logPublic(view, self.site, note)
    if (!logged.ok) return count(turn, 'member_refused')
    change(turn, 'members', said.from, { renewals: [...member.renewals, note] })
    if (statement.kind === 'genesis') dropChallenges(turn, said.from)
  }
}

/** True when the member is known, or was admitted now. */
function learnMember(turn: Turn, member: Omit<MemberRecord, 'site'>): boolean {
  const { view, self } = turn
  const parsed = parseStatement(member.genesis)
  if (!parsed.ok || parsed.value.statement.kind !== 'genesis') return false
  const site = parsed.value.statement.from
  if (view.get('members', site)) return true
  if (rosterOf(view).length >= limits.sitesMax) return false
  const notes = { genesis: member.genesis, ...(member.policy && { policy: member.policy }) }
  const admitted = admitMember(view, self.site, notes)
  if (!admitted.ok) return false
  const addresses = readAddresses(member.addresses)
  view.put('members', site, { site, ...member, addresses, renewals: [] })
  enterRoster(view, site)
  grantCredit(turn, site)
  return true
}

/** The log of an epoch that is over cannot link its heads any more. */
function dropChallenges(turn: Turn, site: SiteName): void {
  for (const [origin, challenge] of Array.from(turn.view.entries('challenges'))) {
    if (challenge.site !== site) continue
    turn.view.remove('challenges', origin)
    setTimer(turn, `challenge/${origin}`, undefined)
  }
}

export function onInviteRequested(turn: Turn, event: EventOf<'inviteRequested'>): void {
  const { secretHash, expiresEpochMs, request } = event
  turn.view.put('invites', secretHash, { expiresEpochMs, usedBy: '' })
  setTimer(turn, `invite/${secretHash}`, expiresEpochMs)
  answer(turn, request, { kind: 'done', detail: secretHash })
}

/** [PEER-2] A used secret is kept until it expires, so that its site may repeat the request. */
export function onInviteExpiry(turn: Turn, secretHash: string): void {
  turn.view.remove('invites', secretHash)
}

export function onJoinRequested(turn: Turn, event: EventOf<'joinRequested'>): void {
  const read = readJoinRequest(event.encoded)
  const joined: Answer = read.ok
    ? admit(turn, read.value)
    : { kind: 'refused', code: 'malformed', detail: read.refusal.detail }
  if (joined.kind === 'refused') count(turn, `join_${joined.code}`)
  answer(turn, event.request, joined)
}

function admit(turn: Turn, request: JoinRequest): Answer {
  const { view, self, now } = turn
  const refused = (code: string, detail: string): Answer => ({ kind: 'refused', code, detail })
  if (isQuarantined(turn)) {
    const detail = `${self.site} repairs its ledger; try again later, or ask another member`
    return refused('busy', detail)
  }
  // [DELIVER-8] An admission is a public statement. The new site will ask again.
  if (whyNoUrgentStatements(turn)) {
    return refused('busy', `${self.site} has just started; it can admit a site in a minute or two`)
  }
  const secretHash = secretHashOf(request.secret)
  const invite = view.get('invites', secretHash)
  if (!invite || invite.expiresEpochMs <= now) {
    return refused('bad_token', 'the token is unknown or has expired; ask for a new invitation')
  }
  const parsed = parseStatement(request.genesis)
  const genesis = parsed.ok ? parsed.value.statement : undefined
  if (!parsed.ok || genesis?.kind !== 'genesis') return refused('malformed', 'not a genesis')
  const site = genesis.from
  const known = view.get('members', site)
  if (known && known.genesis !== request.genesis) {
    return refused('name_taken', `a site named ${site} is a member already; choose another name`)
  }
  if (invite.usedBy !== '' && invite.usedBy !== site) {
    return refused('bad_token', 'the token was used by another site; ask for a new invitation')
  }
  if (!known && rosterOf(view).length >= limits.sitesMax) {
    return refused('full', `a federation has at most ${limits.sitesMax} members`)
  }
  if (!known) {
    // Both entries or none: a bad genesis must leave no admission behind.
    const trial = tentative<LedgerTables>(view)
    const policy = issueStatement(trial.view, self.signer, {
      kind: 'policy',
      to: '*',
      at: now,
      about: 'admit',
      admit: site,
      root: genesis.root,
      genesis: parsed.value.sid,
    })
    if (!policy.ok) return refused('malformed', `not admissible: ${policy.refusal.reason}`)
    const notes = { policy: policy.value.note, genesis: request.genesis }
    const admitted = admitMember(trial.view, self.site, notes)
    if (!admitted.ok) return refused('malformed', `not admissible: ${admitted.refusal.reason}`)
    trial.keep()
    const { genesis: note, addresses } = request
    const { policy: admission } = notes
    view.put('members', site, { site, genesis: note, policy: admission, addresses, renewals: [] })
    enterRoster(view, site)
    grantCredit(turn, site)
    turn.effects.push({ kind: 'connectMembers' })
    // [PEER-4] The peers know the other members already.
    const told = [{ genesis: note, policy: admission, addresses, renewals: [] }]
    for (const [peer] of view.entries('links')) {
      send(turn, peer as SiteName, { kind: 'members', members: told })
    }
  }
  change(turn, 'invites', secretHash, { usedBy: site })
  const federation = view.get('federationNote', 'own') ?? ''
  const members = membersForNewcomer(turn, site)
  return { kind: 'joined', encoded: encodeJoinAnswer({ federation, members }) }
}

/**
 * [PEER-5] The members for a newcomer, in one answer: the line of admissions that leads to it, then
 * as many others as fit, each with its own line. Later keys are added as far as they fit. The rest
 * comes with the first exchange.
 */
function membersForNewcomer({ view }: Turn, newcomer: SiteName): Told[] {
  const told = new Map<SiteName, Told>()
  let [room, roomForRenewals] = [answerCharactersMax, membersCharactersMax]
  for (const site of [newcomer, ...rosterOf(view)]) {
    const line: Told[] = []
    const names: SiteName[] = []
    for (let at: SiteName | undefined = site; at !== undefined && !told.has(at);) {
      const member = view.get('members', at)
      if (!member || names.includes(at)) break
      names.unshift(at)
      line.unshift(toldOf(member))
      const admission = parseStatement(member.policy)
      const statement = admission.ok ? admission.value.statement : undefined
      at = statement?.kind === 'policy' ? statement.from : undefined
    }
    const size = line.reduce((sum, one) => sum + charactersOf({ ...one, renewals: [] }), 0)
    if (size > room && told.size > 0) continue
    room -= size
    for (const [at, one] of line.entries()) {
      const long = one.renewals.join().length
      const hasRoom = long <= roomForRenewals
      if (hasRoom) roomForRenewals -= long
      told.set(names[at]!, hasRoom ? one : { ...one, renewals: [] })
    }
  }
  return [...told.values()]
}

function charactersOf({ genesis, policy, addresses, renewals }: Told): number {
  return [genesis, policy, ...addresses, ...renewals].join().length
}

export function onCreditRequested(turn: Turn, event: EventOf<'creditRequested'>): void {
  if (!isMember(turn.view, event.site) || event.site === turn.self.site) {
    const detail = `${event.site} is not another member; see gridnode peers`
    answer(turn, event.request, { kind: 'refused', code: 'not_member', detail })
    return
  }
  if (isRetired(turn.view, event.site)) {
    const detail = `${event.site} is retired; see gridnode federation retire --undo`
    return answer(turn, event.request, { kind: 'refused', code: 'not_member', detail })
  }
  if (hasUnissuedEvidence(turn, event.site) && whyNoPublicStatements(turn)) {
    const detail =
      `what is known of ${event.site} has to be said before, and this node has just ` +
      'started; try again in a moment'
    return answer(turn, event.request, { kind: 'refused', code: 'not_now', detail })
  }
  issueEvidenceAbout(turn, event.site)
  const silent = grantCredit(turn, event.site, event.limit)
  if (silent) {
    const detail =
      silent.reason === 'not_heard'
        ? `${event.site} was not heard since this node has started; try again when it is up`
        : `nothing can be said to ${event.site} now: ${silent.reason}`
    answer(turn, event.request, { kind: 'refused', code: 'not_now', detail })
    return
  }
  answer(turn, event.request, { kind: 'done', detail: 'granted' })
}
