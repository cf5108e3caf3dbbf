// Admits new sites and synchronizes the member list with the other members. Any member may sponsor
// a site, and every member verifies the chain of admissions from the founder [PEER-1].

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
  encodeJoinResponse,
  readAddresses,
  readJoinRequest,
  secretHashOf,
  type JoinRequest,
} from '../../rules/ledger/membership.ts'
import { parseStatement } from '../../rules/ledger/statement.ts'
import { openHead, publicKey } from '../../rules/ledger/tables.ts'
import { approvalText, isRetired, needsApproval, noteSources } from '../ledger/credit-limits.ts'
import { grantCredit, onPeerUp as deliverOnUp, requestCounter } from '../ledger/delivery.ts'
import { onOldStatement } from '../ledger/evidence-search.ts'
import {
  hasUnissuedEvidence,
  issueEvidenceAbout,
  onPeerDown as clearSentEvidence,
  sendEvidenceKnown,
} from '../ledger/evidence.ts'
import { visitWitness } from '../ledger/head-visits.ts'
import { isChallenged, requestHead, sendHeads } from '../ledger/heads.ts'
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
  onPeerDown as reconnectIfOpen,
  onPeerUp as noteReached,
  reachOpen,
  seekClosers,
} from '../links/reach.ts'
import { whyNoPublicStatements, whyNoUrgentStatements } from '../links/readiness.ts'
import { chooseRelays } from '../links/routes.ts'
import type { MachineResponse } from '../model/effects.ts'
import type { EventOf } from '../model/events.ts'
import type { MessageOf } from '../model/messages.ts'
import type { MemberRecord } from '../model/tables.ts'
import { signingTime } from '../model/time-doubt.ts'
import { answer, change, count, send, setTimer, type Turn } from '../model/turn.ts'
import { awaitSponsor, onPosition, positionOf, publishing } from '../operator/governance/ballots.ts'
import { approveByConfig, expireArrivals, noteArrival } from '../operator/governance/standing.ts'
import { continueVoting, dropObsolete } from '../operator/governance/voting.ts'
import { charterDigest, followDecisions, presentCharter, sendCharter } from './charter.ts'
import { evictOffers } from './offers.ts'

const exchangeMs = 15_000
/** A message with more members than this is a catch-up for one site and is not forwarded. */
const newsMax = 8
/** The first links after startup compare the full member list; later links compare one page. */
const fullSyncLinks = 3
/** Leaves space for the rest of the message, even with multibyte characters. */
const membersCharactersMax = limits.messageBytes / 4
/** Leaves space for key renewals and escaped newlines. */
const responseCharactersMax = limits.messageBytes / 2

export function onStarted(turn: Turn, event: EventOf<'started'>): void {
  turn.view.put('addresses', 'own', event.addresses)
  const { site } = turn.self
  change(turn, 'members', site, { addresses: event.addresses })
  openRoster(turn.view)
  chooseRelays(turn)
  turn.effects.push({ kind: 'connectMembers' })
  noteSources(turn)
  approveByConfig(turn)
  awaitSponsor(turn)
  for (const member of turn.self.credit.limits.keys()) grantCredit(turn, member)
  reachOpen(turn)
  setTimer(turn, 'exchange/', turn.now + exchangeMs)
}

export function onPeerUp(turn: Turn, site: SiteName): void {
  if (!isMember(turn.view, site)) return
  turn.view.put('links', site, {
    sinceEpochMs: turn.now,
    sentThrough: 0,
    heard: false,
    told: false,
  })
  noteReached(turn, site)
  if (turn.view.get('offers', site)?.isSecondhand)
    change(turn, 'offers', site, { isSecondhand: false })
  if (turn.view.get('departed', site)?.kind === 'closed') turn.view.remove('departed', site)
  // Non-neighbors link for a specific purpose and synchronize with their own neighbors.
  if (isNear(turn, site)) {
    // This comes first: a stale database must be detected before it issues any statement.
    requestHead(turn, site)
    const links = [...turn.view.entries('links')].length
    sendSummary(turn, site, links <= fullSyncLinks ? everySite : pageOf(turn.view, links))
    sendEvidenceKnown(turn, site)
  } else {
    presentCharter(turn, site)
    sendHeads(turn, site)
    if (isChallenged(turn, site)) requestHead(turn, site)
  }
  // The configuration may have changed since the peer's counter was received.
  if (turn.view.get('heardPeers', site)) grantCredit(turn, site)
  deliverOnUp(turn, site)
}

export function onPeerDown(turn: Turn, site: SiteName): void {
  turn.view.remove('links', site)
  clearSentEvidence(turn, site)
  reconnectIfOpen(turn, site)
}

/** [DIRECTORY-2] Synchronizes with one neighbor per round, so that the cost stays constant. */
export function onExchange(turn: Turn): void {
  setTimer(turn, 'exchange/', turn.now + exchangeMs)
  const round = Math.floor(turn.now / exchangeMs)
  const page = pageOf(turn.view, round)
  evictOffers(turn, page)
  expireArrivals(turn)
  dropObsolete(turn)
  publishing(turn, () => continueVoting(turn))
  followDecisions(turn)
  reachOpen(turn)
  seekClosers(turn, page)
  visitWitness(turn, round)
  const names = rosterOf(turn.view)
  // After startup, the current time selects the first neighbor.
  const last = turn.view.get('exchanged', 'last') ?? names[round % names.length] ?? ''
  const next = nextUp(turn.view, last, (site) => isNear(turn, site))
  if (!next) return
  turn.view.put('exchanged', 'last', next)
  sendSummary(turn, next, page)
  sendEvidenceKnown(turn, next)
  requestHead(turn, next)
  sendHeads(turn, next)
  // [DELIVER-3] The peer's counter may have been lost, and no work starts without it.
  if (!turn.view.get('heardPeers', next)) requestCounter(turn, next)
}

function sendSummary(turn: Turn, to: SiteName, page: Page): void {
  const { view } = turn
  const members = membersDigest(view, page)
  const offers = offerSummary(view, page)
  const charter = charterDigest(view)
  send(turn, to, { kind: 'summary', ...page, members, charter, offers, ...positionOf(view) })
}

export function onSummary(turn: Turn, from: SiteName, message: MessageOf<'summary'>): void {
  if (message.members !== membersDigest(turn.view, message)) sendMembers(turn, from, message)
  onPosition(turn, from, message)
  if (message.charter !== charterDigest(turn.view)) sendCharter(turn, from)
  answerSummary(turn, from, message)
}

function sendMembers(turn: Turn, to: SiteName, page: Page): void {
  let [group, characters]: [MemberEntry[], number] = [[], 0]
  for (const site of namesOn(turn.view, page)) {
    const entry = memberEntryOf(turn.view.get('members', site)!)
    const size = charactersOf(entry)
    if (group.length === 200 || (group.length > 0 && characters + size > membersCharactersMax)) {
      send(turn, to, { kind: 'members', members: group })
      ;[group, characters] = [[], 0]
    }
    group.push(entry)
    characters += size
  }
  if (group.length > 0) send(turn, to, { kind: 'members', members: group })
}

/** Sends this site's membership record, including all of its epochs. */
export function sendOwnMember(turn: Turn, to: SiteName): void {
  const own = turn.view.get('members', turn.self.site)
  if (own) send(turn, to, { kind: 'members', members: [memberEntryOf(own)] })
}

type MemberEntry = MessageOf<'members'>['members'][number]

function memberEntryOf({ genesis, policy, addresses, renewals }: MemberRecord): MemberEntry {
  return { genesis, policy, addresses: readAddresses(addresses), renewals }
}

/** Handles a member list forwarded by another member. Every entry is verified. */
export function onMembers(turn: Turn, from: SiteName, message: MessageOf<'members'>): void {
  // A sponsor may be listed after the site that it admitted, so the list is rescanned while it
  // yields new members. Any remaining entries are picked up from the next list.
  let waiting = message.members
  const before = waiting.map((member) => renewalsKnown(turn, member))
  for (let learned = true, turns = 0; learned && waiting.length > 0 && turns < 16; turns++) {
    // A renewed key of this member may have signed the admissions that follow.
    const left = waiting.filter((member) => {
      const isKnown = learnMember(turn, member)
      if (isKnown) renew(turn, from, member)
      return !isKnown
    })
    learned = left.length < waiting.length
    waiting = left
  }
  for (const _ of waiting) count(turn, 'member_refused')
  if (waiting.length < message.members.length) turn.effects.push({ kind: 'connectMembers' })
  const isNews = (member: MemberEntry, at: number): boolean =>
    renewalsKnown(turn, member) > (before[at] ?? -1)
  if (before.length <= newsMax) forward(turn, from, message.members.filter(isNews))
}

/** [PEER-6] Forwards membership changes to neighbors when the federation is not a full mesh. */
function forward(turn: Turn, from: SiteName, news: readonly MemberEntry[]): void {
  if (news.length === 0 || isMesh(turn)) return
  for (const [peer] of turn.view.entries('links')) {
    const site = peer as SiteName
    if (site !== from && isNear(turn, site)) send(turn, site, { kind: 'members', members: news })
  }
}

/** Returns the number of known epoch and key renewals of a member, or -1 for a non-member. */
function renewalsKnown({ view }: Turn, entry: MemberEntry): number {
  const parsed = parseStatement(entry.genesis)
  const statement = parsed.ok ? parsed.value.statement : undefined
  if (statement?.kind !== 'genesis') return -1
  return view.get('members', statement.from)?.renewals.length ?? -1
}

/** [PEER-3] Records a member's new epochs and keys, which must be signed by its root key. */
function renew(turn: Turn, from: SiteName, entry: MemberEntry): void {
  const { view, self } = turn
  const parsed = parseStatement(entry.genesis)
  const genesis = parsed.ok ? parsed.value.statement : undefined
  if (genesis?.kind !== 'genesis') return
  for (const note of entry.renewals) {
    const member = view.get('members', genesis.from)
    const one = parseStatement(note)
    if (!member || !one.ok) return count(turn, 'member_refused')
    const { statement } = one.value
    const isRenewal =
      (statement.kind === 'genesis' || statement.kind === 'key') && statement.from === genesis.from
    if (!isRenewal) return count(turn, 'member_refused')
    const known = view.get('ledgerPublics', publicKey(genesis.from, statement.e, statement.n))
    // The root key has signed two different statements with the same number.
    if (known && known.sid !== one.value.sid && statement.kind === 'key') onOldStatement(turn, note)
    if (known) continue
    if (genesis.from === self.site && statement.e >= openHead(view).epoch) {
      if (!isOwnStatement(view, self.site, note)) return count(turn, 'member_refused')
      return quarantine(
        turn,
        from,
        `it presented a ${statement.kind} signed by this site in epoch ${statement.e} that is ` +
          'missing from the local ledger',
      )
    }
    const logged = logPublic(view, self.site, note)
    if (!logged.ok) return count(turn, 'member_refused')
    change(turn, 'members', genesis.from, { renewals: [...member.renewals, note] })
    if (statement.kind === 'genesis') dropChallenges(turn, genesis.from)
  }
}

/** Admits the member if necessary. Returns false if it is unknown and cannot be admitted. */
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
  noteArrival(turn, site)
  grantCredit(turn, site)
  return true
}

/** Drops a site's open challenges: the log of a finished epoch can no longer prove consistency. */
function dropChallenges(turn: Turn, site: SiteName): void {
  for (const [origin, challenge] of Array.from(turn.view.entries('challenges'))) {
    if (challenge.site !== site) continue
    turn.view.remove('challenges', origin)
    setTimer(turn, `challenge/${origin}`, undefined)
  }
}

export function onInviteRequested(turn: Turn, event: EventOf<'inviteRequested'>): void {
  const { secretHash, expiresEpochMs, note, issuer, request } = event
  turn.view.put('invites', secretHash, {
    expiresEpochMs,
    usedBy: '',
    ...(note && { note }),
    ...(issuer && { issuer }),
  })
  setTimer(turn, `invite/${secretHash}`, expiresEpochMs)
  answer(turn, request, { kind: 'done', detail: secretHash })
}

/** [PEER-2] */
export function onInviteRevoked(turn: Turn, event: EventOf<'inviteRevoked'>): void {
  const { secretHash, request } = event
  const usedBy = turn.view.get('invites', secretHash)?.usedBy ?? ''
  if (usedBy !== '') {
    const detail = `${usedBy} has already joined with this invitation; see 'gridnode sites federation retire'`
    return answer(turn, request, { kind: 'refused', code: 'already_used', detail })
  }
  turn.view.remove('invites', secretHash)
  setTimer(turn, `invite/${secretHash}`, undefined)
  answer(turn, request, { kind: 'done', detail: secretHash })
}

/** [PEER-2] A used secret is retained until it expires, so that its site can repeat the request. */
export function onInviteExpiry(turn: Turn, secretHash: string): void {
  turn.view.remove('invites', secretHash)
}

export function onJoinRequested(turn: Turn, event: EventOf<'joinRequested'>): void {
  const read = readJoinRequest(event.encoded)
  const joined: MachineResponse = read.ok
    ? admit(turn, read.value)
    : { kind: 'refused', code: 'malformed', detail: read.refusal.detail }
  if (joined.kind === 'refused') count(turn, `join_${joined.code}`)
  answer(turn, event.request, joined)
}

function admit(turn: Turn, request: JoinRequest): MachineResponse {
  const { view, self, now } = turn
  const refused = (code: string, detail: string): MachineResponse => ({
    kind: 'refused',
    code,
    detail,
  })
  if (isQuarantined(turn)) {
    const detail = `${self.site} is recovering its ledger; try again later, or join through another member`
    return refused('busy', detail)
  }
  // [DELIVER-8] An admission is a public statement. The joining site will retry.
  if (whyNoUrgentStatements(turn)) {
    return refused('busy', `${self.site} has just started; try again in a minute or two`)
  }
  const secretHash = secretHashOf(request.secret)
  const invite = view.get('invites', secretHash)
  if (!invite || invite.expiresEpochMs <= now) {
    return refused(
      'bad_token',
      'unknown or expired token, or it was revoked; request a new invitation',
    )
  }
  const parsed = parseStatement(request.genesis)
  const genesis = parsed.ok ? parsed.value.statement : undefined
  if (!parsed.ok || genesis?.kind !== 'genesis')
    return refused('malformed', 'not a genesis statement')
  const site = genesis.from
  const known = view.get('members', site)
  if (known && known.genesis !== request.genesis) {
    return refused('name_taken', `a site named ${site} is already a member; choose another name`)
  }
  if (invite.usedBy !== '' && invite.usedBy !== site) {
    return refused(
      'bad_token',
      'the token was already used by another site; request a new invitation',
    )
  }
  if (!known && rosterOf(view).length >= limits.sitesMax) {
    return refused('full', `a federation has at most ${limits.sitesMax} members`)
  }
  if (!known) {
    // Log both entries or neither: an invalid genesis must not leave an admission behind.
    const trial = tentative<LedgerTables>(view)
    const policy = issueStatement(trial.view, self.signer, {
      kind: 'policy',
      to: '*',
      at: signingTime(turn),
      about: 'admit',
      admit: site,
      root: genesis.root,
      genesis: parsed.value.sid,
    })
    if (!policy.ok) return refused('malformed', `cannot admit the site: ${policy.refusal.reason}`)
    const notes = { policy: policy.value.note, genesis: request.genesis }
    const admitted = admitMember(trial.view, self.site, notes)
    if (!admitted.ok)
      return refused('malformed', `cannot admit the site: ${admitted.refusal.reason}`)
    trial.keep()
    const { genesis: note, addresses } = request
    const { policy: admission } = notes
    view.put('members', site, { site, genesis: note, policy: admission, addresses, renewals: [] })
    enterRoster(view, site)
    noteArrival(turn, site, { isInvited: true })
    grantCredit(turn, site)
    turn.effects.push({ kind: 'connectMembers' })
    // [PEER-4] The peers already know the other members.
    const entries = [{ genesis: note, policy: admission, addresses, renewals: [] }]
    for (const [peer] of view.entries('links')) {
      send(turn, peer as SiteName, { kind: 'members', members: entries })
    }
  }
  change(turn, 'invites', secretHash, { usedBy: site })
  const federation = view.get('federationNote', 'own') ?? ''
  const members = membersForNewcomer(turn, site)
  return { kind: 'joined', encoded: encodeJoinResponse({ federation, members }) }
}

/**
 * [PEER-5] Selects the members for a join response: the chain of admissions that leads to the new
 * site, then as many other members as fit, each with its own chain. Renewals are included as space
 * permits. The rest follows in the first exchange.
 */
function membersForNewcomer({ view }: Turn, newcomer: SiteName): MemberEntry[] {
  const selected = new Map<SiteName, MemberEntry>()
  let [space, spaceForRenewals] = [responseCharactersMax, membersCharactersMax]
  for (const site of [newcomer, ...rosterOf(view)]) {
    const chain: MemberEntry[] = []
    const names: SiteName[] = []
    for (let at: SiteName | undefined = site; at !== undefined && !selected.has(at);) {
      const member = view.get('members', at)
      if (!member || names.includes(at)) break
      names.unshift(at)
      chain.unshift(memberEntryOf(member))
      const admission = parseStatement(member.policy)
      const statement = admission.ok ? admission.value.statement : undefined
      at = statement?.kind === 'policy' ? statement.from : undefined
    }
    const size = chain.reduce((sum, one) => sum + charactersOf({ ...one, renewals: [] }), 0)
    if (size > space && selected.size > 0) continue
    space -= size
    for (const [at, one] of chain.entries()) {
      const long = one.renewals.join().length
      const hasSpace = long <= spaceForRenewals
      if (hasSpace) spaceForRenewals -= long
      selected.set(names[at]!, hasSpace ? one : { ...one, renewals: [] })
    }
  }
  return [...selected.values()]
}

function charactersOf({ genesis, policy, addresses, renewals }: MemberEntry): number {
  return [genesis, policy, ...addresses, ...renewals].join().length
}

export function onCreditRequested(turn: Turn, event: EventOf<'creditRequested'>): void {
  if (!isMember(turn.view, event.site) || event.site === turn.self.site) {
    const detail = `${event.site} is not another member; run 'gridnode sites peers'`
    answer(turn, event.request, { kind: 'refused', code: 'not_member', detail })
    return
  }
  if (isRetired(turn.view, event.site)) {
    const detail = `${event.site} is retired; run 'gridnode sites federation retire --undo'`
    return answer(turn, event.request, { kind: 'refused', code: 'not_member', detail })
  }
  if (needsApproval(turn.view, event.site)) {
    const detail = approvalText(event.site)
    return answer(turn, event.request, { kind: 'refused', code: 'not_member', detail })
  }
  if (hasUnissuedEvidence(turn, event.site) && whyNoPublicStatements(turn)) {
    const detail =
      `evidence about ${event.site} must be published first, and the daemon has just started; ` +
      'try again shortly'
    return answer(turn, event.request, { kind: 'refused', code: 'not_now', detail })
  }
  issueEvidenceAbout(turn, event.site)
  const notReady = grantCredit(turn, event.site, event.limit)
  if (notReady) {
    const detail =
      notReady.reason === 'not_heard'
        ? `no contact with ${event.site} since the daemon started; try again when it is up`
        : `cannot issue statements to ${event.site} now: ${notReady.reason}`
    answer(turn, event.request, { kind: 'refused', code: 'not_now', detail })
    return
  }
  answer(turn, event.request, { kind: 'done', detail: 'granted' })
}
