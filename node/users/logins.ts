// Browser login: a single-use link registers the browser's own key for a user, and that key then
// opens short-lived sessions [NAME-6].
//
// Invariants: only the hash of a login code is stored, and a code is valid once: for a few minutes,
// or for days if the administrator issued it. A code, session or ticket ends with the key that
// requested it. All state is bounded, and one user cannot take all of it.

import type { LoginResponse, SessionResponse, TicketResponse } from '../../protocol/api/console.ts'
import type { NewLink, SignOnFinish } from '../../protocol/api/sign-on.ts'
import { fromHex, sha256Hex, toHex, verify } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import { formatDuration, minuteMs } from '../../protocol/base/units.ts'
import type { KnownKey } from '../../protocol/machine/model/user-records.ts'
import { readLogin } from '../../protocol/rules/jobs/users/login.ts'
import { sessionText, type Session } from '../../protocol/rules/jobs/users/session-text.ts'
import type { ConsoleConfig } from '../config/console.ts'
import { outOfScope, type Viewer } from '../http/caller.ts'
import { refused, type ApiRefusal, type Reply } from '../http/refusal.ts'
import type { Loop } from '../loop/loop.ts'
import { refusalOf } from '../loop/refusals.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { Watchers } from '../loop/watchers.ts'
import { BoundedMap } from '../system/bounded-map.ts'
import { clock as systemClock } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import type { LoginLinks } from './login-links.ts'
import { adminMs, idleCheck, openRemoteLogins, type RemoteLogins } from './remote-logins.ts'
import type { Users } from './users.ts'

const codeMs = 5 * minuteMs
const codesMax = 1_000
const sessionMs = 15 * minuteMs
const sessionsMax = 10_000
const ticketMs = minuteMs
const resumeMs = 24 * 60 * minuteMs
const resumablePath = /^\/v1\/jobs\/\w+\/results\/(file\?|all($|\?))/
const ticketsMax = 1_000
const clockMsMax = 5 * minuteMs
/** Maximum number of signatures per browser in ten minutes. */
const signaturesMax = 200
/** Login lifetime over http, where another server may later have the same address. */
const httpMs = 12 * 60 * minuteMs
/** Login lifetime after sign-on, which bounds the access of a user whom the provider disables. */
const signedOnMs = 12 * 60 * minuteMs

export type Role = 'user' | 'auditor' | 'admin'

/** A user whom sign-on has admitted. */
export interface SignedOn extends Pick<KnownKey, 'user' | 'account' | 'login'> {
  readonly role: Role
}

export interface LoginParts extends Pick<ConsoleConfig, 'url' | 'staySeconds' | 'others'> {
  readonly schedulerHidesJobs?: () => boolean
  readonly site: SiteName
  readonly loop: Loop
  readonly watchers: Watchers
  readonly users: Users
  readonly links: LoginLinks
  /** Returns the role that sign-on currently grants to a user, if any. */
  signOnRole(user: string): Role | undefined
  /** Replaces the system clock in tests. */
  readonly clock?: Pick<typeof systemClock, 'now' | 'systemNow'>
}

export interface Logins extends Pick<ConsoleConfig, 'others'> {
  readonly remote: RemoteLogins
  /** Registers a login code from a note signed by the user. */
  begin(note: string, isAdmin: boolean): Reply<LoginResponse>
  /** Issues a login code after sign-on. */
  grant(who: SignedOn): Outcome<SignOnFinish, ApiRefusal>
  readonly links: Pick<LoginLinks, 'list' | 'revoke'>
  issueLink(...link: Parameters<LoginLinks['issue']>): Outcome<NewLink, ApiRefusal>
  /** Logs a browser out: revokes its key, and ends its sessions and downloads. */
  end(viewer: Viewer): Reply<undefined>
  /**
   * Ends the logins that have lost their role from sign-on, and those of idle administrators. Their
   * keys would otherwise remain valid at the sockets, for other sites, and after a restart.
   */
  endLapsed(): Promise<void>
  /** Opens a session for a browser that presents a login code or a registered key. */
  open(request: Omit<Session, 'site'> & { readonly signature: string }): Reply<SessionResponse>
  /**
   * Returns the session's viewer. `idleSeconds` is the time since the user last interacted with the
   * page. The page polls by itself, so a request without it does not count as activity.
   */
  viewerOf(session: string, idleSeconds?: number): Viewer | undefined
  /** Returns whether the viewer's key is still valid, in the same role. */
  isCurrent(viewer: Viewer): boolean
  /** Issues a single-use ticket for one download. */
  ticket(path: string, viewer: Viewer): Reply<TicketResponse>
  /**
   * Redeems a ticket. `isResumed` continues a results download that this ticket started within the
   * last day.
   */
  useTicket(
    ticket: string,
    isResumed: boolean,
  ): { readonly path: string; readonly viewer: Viewer } | undefined
}

interface Grant {
  readonly user: string
  readonly untilEpochMs: number
}

interface Ticket extends Grant {
  readonly path: string
  readonly viewer: Viewer
}

interface Code extends Grant {
  readonly isAdmin: boolean
  readonly auditSeconds: number | undefined
  /** The key that requested the code. Undefined after sign-on and for an administrator's link. */
  readonly approvedBy: string | undefined
  readonly signedOn?: Pick<KnownKey, 'account' | 'login'>
  /** The role that sign-on has granted. */
  readonly role?: Role
  /** When and by which browser the code was used. */
  used?: string
}

export function openLogins({
  site,
  loop,
  watchers,
  users,
  links,
  signOnRole,
  url,
  staySeconds,
  others: configured,
  schedulerHidesJobs = () => false,
  clock = systemClock,
}: LoginParts): Logins {
  // [NAME-7] A summary reveals no more than the scheduler does.
  const others = () => (configured === 'summary' && schedulerHidesJobs() ? 'none' : configured)
  const isHttps = url.startsWith('https:')
  const codes = new Map<string, Code>()
  const sessions = new Map<string, Grant & { readonly key: string }>()
  const resumable = new BoundedMap<string, Ticket>(ticketsMax)
  const tickets = new Map<string, Ticket>()
  users.onRemoved((user) => {
    for (const [hash, code] of codes) if (code.user === user) codes.delete(hash)
  })
  /**
   * By browser key: the timestamps of its recent signatures, and the time of the last user
   * activity.
   */
  const seen = new Map<
    string,
    {
      readonly signed: readonly number[]
      readonly usedEpochMs: number
    }
  >()
  const isIdle = idleCheck({ loop, clock }, (key) => seen.get(key)?.usedEpochMs)
  const remote = openRemoteLogins({ loop, watchers, staySeconds, clock })

  const hasLostRole = ({ signedOn, user, admin, auditor }: KnownKey): boolean =>
    signedOn === 1 && signOnRole(user) !== (admin ? 'admin' : auditor ? 'auditor' : 'user')

  const viewerWith = (key: string): Viewer | undefined => {
    const known = get(loop.tables, 'keys', key)
    const isValid = known?.state === 'good' && (known.untilEpochMs ?? 0) > clock.now()
    return isValid && known.how !== 'remote' && !hasLostRole(known)
      ? {
          user: known.user,
          key,
          browser: known.about,
          isAdmin: known.admin === 1,
          others: others(),
          ...(known.auditor && { isAuditor: true as const, others: 'none' as const }),
        }
      : undefined
  }

  const isCurrent = ({ key, isAdmin, isAuditor }: Viewer): boolean => {
    const now = viewerWith(key)
    return now?.isAdmin === isAdmin && now.isAuditor === isAuditor
  }

  /** Consumes the code and registers the key for the user. */
  const redeemCode = async ({
    code,
    key,
    about,
  }: Pick<Session, 'code' | 'key' | 'about'>): Reply<void> => {
    const hash = sha256Hex(Buffer.from(code))
    const taken = codes.has(hash) ? undefined : links.take(code)
    if (taken) {
      const { user, accessSeconds: auditSeconds } = taken.link
      codes.set(hash, {
        user,
        isAdmin: false,
        auditSeconds,
        approvedBy: undefined,
        untilEpochMs: clock.now() + codeMs,
      })
    }
    const found = codes.get(hash)
    const isRevoked =
      found?.approvedBy === undefined
        ? found?.role !== undefined && signOnRole(found.user) !== found.role
        : users.checkProven(found.approvedBy, found.user)
    if (!found || isRevoked || found.untilEpochMs < clock.now()) {
      return refused(
        'no_login',
        'this link has expired, was used or revoked, or belongs to another site; links from ' +
          'gridnode open are valid for 5 minutes',
      )
    }
    if (found.used !== undefined) {
      return refused(
        'no_login',
        `this link was already used ${found.used}. If that was not you, find the browser's key ` +
          'with gridnode account and revoke it with gridnode account keys remove',
      )
    }
    found.used = `at ${new Date(clock.now()).toISOString().slice(11, 19)} UTC by ${about}`
    const [known, viewer] = [get(loop.tables, 'keys', key), viewerWith(key)]
    const isOtherRole = (known?.auditor === 1) !== (found.auditSeconds !== undefined)
    // A login that has ended has no Log out button, so it must not block one with another role.
    if (known?.how === 'browser' && isOtherRole && (!viewer || isIdle(viewer.key))) {
      await users.send({ kind: 'keyRemoved', user: known.user, key, isLogout: true })
    }
    if (!viewerWith(key)) {
      // Renewing the key must not revive what its earlier login left.
      for (const [id, one] of sessions) if (one.key === key) sessions.delete(id)
      for (const downloads of [tickets, resumable]) {
        for (const [id, one] of downloads) if (one.viewer.key === key) downloads.delete(id)
      }
    }
    const longestMs = Math.min(
      found.isAdmin ? adminMs : isHttps ? Infinity : httpMs,
      found.signedOn ? signedOnMs : Infinity,
    )
    const lifetimeMs = Math.min((found.auditSeconds ?? staySeconds) * 1_000, longestMs)
    const response = await watchers.request(loop, {
      kind: 'keyProven',
      key,
      approvedBy: found.approvedBy,
      proven: {
        user: found.user,
        how: 'browser',
        account: -1,
        ...(found.signedOn && { ...found.signedOn, signedOn: 1 as const }),
        untilEpochMs: clock.now() + lifetimeMs,
        about: found.auditSeconds === undefined ? about : `auditor, ${about}`,
        ...(found.isAdmin && { admin: 1 as const }),
        ...(found.auditSeconds !== undefined && { auditor: 1 as const }),
      },
    })
    if (response.kind === 'done') {
      if (taken)
        loop.push({ kind: 'acted', who: found.user, what: `login --link ${taken.link.id}` })
      return ok(undefined)
    }
    if (response.kind === 'refused') {
      // The link remains valid for another browser or another key.
      delete found.used
      if (taken) codes.delete(hash)
      taken?.restore()
    }
    return refusalOf(response)
  }

  return {
    get others() {
      return others()
    },
    remote,
    async begin(note, isAdmin) {
      const read = readLogin(note)
      if (!read.ok) return refused('malformed', `invalid login: ${read.refusal}`)
      const { user, key, code, admin, at, audit_s } = read.value
      const now = clock.now()
      if (read.value.site !== site || Math.abs(clock.systemNow() - at) > clockMsMax) {
        return refused('malformed', 'the login is for another site or is older than 5 minutes')
      }
      if ((admin === 1 || audit_s !== undefined) && !isAdmin) {
        return refused(
          'not_admin',
          'access to admin.sock is required to log in as an administrator or to invite an auditor',
        )
      }
      const token = get(loop.tables, 'keys', key)?.token
      if (token) return { ok: false, refusal: outOfScope(token) }
      const unproven = users.checkProven(key, user)
      if (unproven && !isAdmin) return unproven
      // A caller on the admin socket is the administrator, who may bind a key without proof.
      const bound = unproven ? await users.bind(user, key) : ok(undefined)
      if (!bound.ok) return bound
      if (isFull(codes, codesMax, { user, now }))
        return refused('busy', 'too many pending login links; try again later')
      const auditSeconds =
        audit_s === undefined ? undefined : Math.min(audit_s, isHttps ? audit_s : httpMs / 1_000)
      codes.set(code, {
        user,
        isAdmin: admin === 1 && audit_s === undefined,
        auditSeconds,
        approvedBy: key,
        untilEpochMs: now + codeMs,
      })
      if (admin === 1 || auditSeconds !== undefined) {
        const what =
          auditSeconds === undefined
            ? 'open --admin'
            : `open --as auditor --for ${formatDuration(auditSeconds)}`
        loop.push({ kind: 'acted', who: user, what })
      }
      return ok({ site, url, ...(auditSeconds !== undefined && { auditSeconds }) })
    },

    grant({ user, role, ...signedOn }) {
      const now = clock.now()
      if (isFull(codes, codesMax, { user, now }))
        return refused('busy', 'too many pending logins; try again later')
      const code = toHex(entropy.randomBytes(16))
      codes.set(sha256Hex(code), {
        user,
        isAdmin: role === 'admin',
        auditSeconds: role === 'auditor' ? staySeconds : undefined,
        untilEpochMs: now + minuteMs,
        approvedBy: undefined,
        signedOn,
        role,
      })
      return ok({ code })
    },

    links,
    issueLink({ accessSeconds, ...fields }, validSeconds, issuer) {
      const access = accessSeconds !== undefined && {
        accessSeconds: Math.min(accessSeconds, isHttps ? Infinity : httpMs / 1_000),
      }
      const issued = links.issue({ ...fields, ...access }, validSeconds, issuer)
      if (!issued.ok) return issued
      const { code, ...link } = issued.value
      return ok({ ...link, link: `${url}#in=${code}` })
    },

    async end({ user, key }) {
      const revoked = await users.send({ kind: 'keyRemoved', user, key, isLogout: true })
      return revoked.ok ? ok(undefined) : revoked
    },

    async endLapsed() {
      const lapsed = [...viewOf(loop.tables).entries('keys')].filter(
        ([key, known]) =>
          known.state === 'good' &&
          (hasLostRole(known) || (known.how === 'remote' ? remote.isIdle(key) : isIdle(key))),
      )
      for (const [key, known] of lapsed) {
        if (known.admin && hasLostRole(known)) links.revoke((_, issuer) => issuer?.key === key)
      }
      await Promise.all(
        lapsed.map(([key, { user }]) =>
          users.send({ kind: 'keyRemoved', user, key, isLogout: true }),
        ),
      )
    },

    async open({ signature, ...request }) {
      const { key, at, code } = request
      const now = clock.now()
      const text = Buffer.from(sessionText({ site, ...request }))
      const [publicKey, signed] = [fromHex(key), fromHex(signature)]
      if (!publicKey || !signed || !verify(publicKey, text, signed)) {
        return refused('bad_signature', "the browser's signature does not match its key")
      }
      const last = seen.get(key)
      const signedBefore = (last?.signed ?? []).filter((one) => now - one < 2 * clockMsMax)
      if (Math.abs(now - at) > clockMsMax || signedBefore.includes(at)) {
        return refused('no_login', "the browser's signature has expired or was already used")
      }
      if (signedBefore.length >= signaturesMax)
        return refused('busy', 'too many session requests; wait a minute')
      if (code !== '') {
        const redeemed = await redeemCode(request)
        if (!redeemed.ok) return redeemed
      }
      const viewer = viewerWith(key)
      if (!viewer) return refused('no_login', 'This browser is no longer logged in.')
      if (code === '' && isIdle(viewer.key)) {
        return refused('no_login', 'the administrator session ended after an hour of inactivity')
      }
      for (const one of seen.keys()) if (!viewerWith(one)) seen.delete(one)
      const usedEpochMs = code === '' && last ? last.usedEpochMs : now
      seen.set(key, { signed: [...signedBefore, at], usedEpochMs })
      const { user } = viewer
      if (isFull(sessions, sessionsMax, { user, now }))
        return refused('busy', 'too many sessions; try again')
      const session = toHex(entropy.randomBytes(32))
      sessions.set(session, { user, key, untilEpochMs: now + sessionMs })
      const { key: _, browser: _name, others: shown, ...who } = viewer
      const seesOthers = who.isAdmin || shown !== 'none'
      return ok({ session, ...who, seesOthers, renewInSeconds: sessionMs / 1000 - 60 })
    },

    viewerOf(session, idleSeconds = Infinity) {
      const now = clock.now()
      const found = sessions.get(session)
      if (!found || found.untilEpochMs < now) return undefined
      const viewer = viewerWith(found.key)
      if (!viewer || isIdle(viewer.key)) return undefined
      const last = seen.get(found.key)
      const usedEpochMs = Math.max(last?.usedEpochMs ?? now, now - idleSeconds * 1_000)
      seen.set(found.key, { signed: [], ...last, usedEpochMs })
      return viewer
    },

    isCurrent,

    async ticket(path, viewer) {
      const now = clock.now()
      const { user } = viewer
      if (isFull(tickets, ticketsMax, { user, now }))
        return refused('busy', 'too many downloads; try again')
      const ticket = toHex(entropy.randomBytes(16))
      tickets.set(ticket, { user, path, viewer, untilEpochMs: now + ticketMs })
      return ok({ ticket })
    },

    useTicket(ticket, isResumed) {
      const now = clock.now()
      const found = (isResumed ? resumable : tickets).get(ticket)
      tickets.delete(ticket)
      if (!found || found.untilEpochMs < now || !isCurrent(found.viewer)) return undefined
      if (!isResumed && resumablePath.test(found.path)) {
        resumable.set(ticket, { ...found, untilEpochMs: now + resumeMs })
      }
      return found
    },
  }
}

/** Evicts expired entries. A user may have half of the capacity that the other users leave. */
function isFull(
  entries: Map<string, Grant>,
  max: number,
  { user, now }: { readonly user: string; readonly now: number },
): boolean {
  let own = 0
  for (const [name, entry] of entries) {
    if (entry.untilEpochMs < now) entries.delete(name)
    else if (entry.user === user) own++
  }
  return own >= max - entries.size
}
