// Logs browsers in: a link that works once lets a browser's own key speak for a person, and from
// then on that key opens short sessions [NAME-6].
//
// Invariants: a code is known here by its hash alone, and is good once, for minutes. A session ends
// with the key that opened it. Nothing here grows without bound.

import { fromHex, sha256Hex, toHex, verify } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import { formatDuration } from '../../protocol/base/units.ts'
import { readLogin } from '../../protocol/rules/jobs/users/login.ts'
import { sessionText, type Session } from '../../protocol/rules/jobs/users/session-text.ts'
import type { ConsoleConfig } from '../config/console.ts'
import type { LoginResponse, SessionResponse, TicketResponse } from '../http/api/console.ts'
import type { Viewer } from '../http/caller.ts'
import { refused, type ApiRefusal, type Reply } from '../http/refusal.ts'
import type { Loop } from '../loop/loop.ts'
import { refusalOf } from '../loop/refusals.ts'
import { get } from '../loop/tables.ts'
import type { Watchers } from '../loop/watchers.ts'
import { clock as systemClock } from '../system/clock.ts'
import { entropy } from '../system/entropy.ts'
import type { Users } from './users.ts'

const minuteMs = 60_000
const codeMs = 5 * minuteMs
const codesMax = 1_000
const sessionMs = 15 * minuteMs
const sessionsMax = 10_000
const ticketMs = minuteMs
const resumeMs = 24 * 60 * minuteMs
const resumablePath = /^\/v1\/jobs\/\w+\/results\/(file\?|all$)/
const ticketsMax = 1_000
const clockMsMax = 5 * minuteMs
/** Of one browser, in ten minutes. */
const signaturesMax = 200
/** Over http another server may have the same address tomorrow. */
const httpMs = 12 * 60 * minuteMs
const adminMs = 12 * 60 * minuteMs
const adminIdleMs = 60 * minuteMs

export interface LoginParts extends Pick<ConsoleConfig, 'url' | 'staySeconds' | 'others'> {
  readonly site: SiteName
  readonly loop: Loop
  readonly watchers: Watchers
  readonly people: Users
  /** For tests. */
  readonly clock?: Pick<typeof systemClock, 'now'>
}

export interface Logins extends Pick<ConsoleConfig, 'others'> {
  /** Takes the signed note of a user who wants to let a browser in. */
  begin(note: string, isAdmin: boolean): Reply<LoginResponse>
  /** A browser shows the code of its link, or a key that is known. */
  open(asked: Omit<Session, 'site'> & { readonly signature: string }): Reply<SessionResponse>
  /**
   * Who has that session now. `idleSeconds`: how long ago a person last did something in the page,
   * which asks for news by itself; a request that does not say it is no use.
   */
  viewerOf(session: string, idleSeconds?: number): Viewer | undefined
  /** An address for one download, good once. */
  ticket(path: string, viewer: Viewer): Reply<TicketResponse>
  /** `isResumed`: continues a download of results that this ticket began within a day. */
  useTicket(
    ticket: string,
    isResumed?: boolean,
  ): { readonly path: string; readonly viewer: Viewer } | undefined
}

interface Code {
  readonly user: string
  readonly isAdmin: boolean
  readonly auditSeconds: number | undefined
  readonly untilEpochMs: number
  /** Which browser has used it, and when. */
  used?: string
}

export function openLogins({
  site,
  loop,
  watchers,
  people,
  url,
  staySeconds,
  others,
  clock = systemClock,
}: LoginParts): Logins {
  const isSafe = url.startsWith('https:')
  const codes = new Map<string, Code>()
  const sessions = new Map<string, { readonly key: string; readonly untilEpochMs: number }>()
  const begun = new Map<string, { path: string; viewer: Viewer; untilEpochMs: number }>()
  const tickets = new Map<
    string,
    {
      readonly path: string
      readonly viewer: Viewer
      readonly untilEpochMs: number
    }
  >()
  /** By a browser's key: the times in its signatures of late, and when a person last used it. */
  const seen = new Map<
    string,
    {
      readonly signed: readonly number[]
      readonly usedEpochMs: number
    }
  >()
  const isIdle = ({ isAdmin, key }: Viewer): boolean =>
    isAdmin && clock.now() - (seen.get(key)?.usedEpochMs ?? clock.now()) > adminIdleMs

  const viewerWith = (key: string): Viewer | undefined => {
    const known = get(loop.tables, 'keys', key)
    const isGood = known?.state === 'good' && (known.untilEpochMs ?? 0) > clock.now()
    return isGood
      ? {
          user: known.user,
          key,
          browser: known.about,
          isAdmin: known.admin === 1,
          others,
          ...(known.auditor && { isAuditor: true as const, others: 'none' as const }),
        }
      : undefined
  }

  /** Uses the code up, and has the key known as the person's. */
  const letIn = async ({
    code,
    key,
    about,
  }: Pick<Session, 'code' | 'key' | 'about'>): Promise<Outcome<void, ApiRefusal>> => {
    const found = codes.get(sha256Hex(Buffer.from(code)))
    if (!found || found.untilEpochMs < clock.now()) {
      return refused('no_login', 'this link is too old, or of another site: it works for 5 minutes')
    }
    if (found.used !== undefined) {
      return refused(
        'no_login',
        `this link was used ${found.used}. If that was not you: ` +
          "gridnode account shows the browser's key, and gridnode account keys remove ends it",
      )
    }
    found.used = `at ${new Date(clock.now()).toISOString().slice(11, 19)} UTC by ${about}`
    const longestMs = found.isAdmin ? adminMs : isSafe ? Infinity : httpMs
    const stay = Math.min((found.auditSeconds ?? staySeconds) * 1_000, longestMs)
    const answer = await watchers.ask((request) =>
      loop.push({
        kind: 'keyProven',
        request,
        key,
        proven: {
          user: found.user,
          how: 'browser',
          account: -1,
          untilEpochMs: clock.now() + stay,
          about: found.auditSeconds === undefined ? about : `of an auditor, ${about}`,
          ...(found.isAdmin && { admin: 1 as const }),
          ...(found.auditSeconds !== undefined && { auditor: 1 as const }),
        },
      }),
    )
    if (answer.kind === 'done') return ok(undefined)
    // The same link may be opened in another browser, or with another key.
    if (answer.kind === 'refused') delete found.used
    return refusalOf(answer)
  }

  return {
    others,
    async begin(note, isAdmin) {
      const read = readLogin(note)
      if (!read.ok) return refused('malformed', `the login: ${read.refusal}`)
      const { user, key, code, admin, at, audit_s } = read.value
      const now = clock.now()
      if (read.value.site !== site || Math.abs(now - at) > clockMsMax) {
        return refused('malformed', 'the login is for another site, or older than 5 minutes')
      }
      if ((admin === 1 || audit_s !== undefined) && !isAdmin) {
        return refused(
          'not_admin',
          'only who may open admin.sock sees the pages of the site, and ' + 'lets auditors in',
        )
      }
      const unproven = people.whyUnproven(key, user)
      if (unproven && !isAdmin) return unproven
      // Whoever may open this socket is the administrator, and says so of his own key.
      const bound = unproven ? await people.bind(user, key) : ok(undefined)
      if (!bound.ok) return bound
      dropOld(codes, now)
      if (codes.size >= codesMax) return refused('busy', 'too many links at once; try again')
      const auditSeconds =
        audit_s === undefined ? undefined : Math.min(audit_s, isSafe ? audit_s : httpMs / 1_000)
      codes.set(code, {
        user,
        isAdmin: admin === 1 && audit_s === undefined,
        auditSeconds,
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

    async open({ signature, ...asked }) {
      const { key, at, code } = asked
      const now = clock.now()
      const text = Buffer.from(sessionText({ site, ...asked }))
      const [publicKey, signed] = [fromHex(key), fromHex(signature)]
      if (!publicKey || !signed || !verify(publicKey, text, signed)) {
        return refused('bad_signature', "the browser's signature does not fit to its key")
      }
      const last = seen.get(key)
      const signedBefore = (last?.signed ?? []).filter((one) => now - one < 2 * clockMsMax)
      if (Math.abs(now - at) > clockMsMax || signedBefore.includes(at)) {
        return refused('no_login', "the browser's signature is too old, or was used before")
      }
      if (signedBefore.length >= signaturesMax) return refused('busy', 'too many; wait a minute')
      if (code !== '') {
        const let_ = await letIn(asked)
        if (!let_.ok) return let_
      }
      const viewer = viewerWith(key)
      if (!viewer) return refused('no_login', 'This browser is no longer logged in.')
      if (code === '' && isIdle(viewer)) {
        return refused('no_login', 'an administrator is logged out after an hour without use')
      }
      for (const one of seen.keys()) if (!viewerWith(one)) seen.delete(one)
      const usedEpochMs = code === '' && last ? last.usedEpochMs : now
      seen.set(key, { signed: [...signedBefore, at], usedEpochMs })
      dropOld(sessions, now)
      if (sessions.size >= sessionsMax) return refused('busy', 'too many sessions; try again')
      const session = toHex(entropy.randomBytes(32))
      sessions.set(session, { key, untilEpochMs: now + sessionMs })
      const { key: _, browser: _name, others: shown, ...who } = viewer
      const seesOthers = who.isAdmin || shown !== 'none'
      return ok({ session, ...who, seesOthers, renewInSeconds: sessionMs / 1000 - 60 })
    },

    viewerOf(session, idleSeconds = Infinity) {
      const now = clock.now()
      const found = sessions.get(session)
      if (!found || found.untilEpochMs < now) return undefined
      const viewer = viewerWith(found.key)
      if (!viewer || isIdle(viewer)) return undefined
      const last = seen.get(found.key)
      const usedEpochMs = Math.max(last?.usedEpochMs ?? now, now - idleSeconds * 1_000)
      seen.set(found.key, { signed: [], ...last, usedEpochMs })
      return viewer
    },

    async ticket(path, viewer) {
      const now = clock.now()
      dropOld(tickets, now)
      if (tickets.size >= ticketsMax) return refused('busy', 'too many downloads; try again')
      const ticket = toHex(entropy.randomBytes(16))
      tickets.set(ticket, { path, viewer, untilEpochMs: now + ticketMs })
      return ok({ ticket })
    },

    useTicket(ticket, isResumed = false) {
      const now = clock.now()
      const found = (isResumed ? begun : tickets).get(ticket)
      tickets.delete(ticket)
      if (!found || found.untilEpochMs < now || !viewerWith(found.viewer.key)) return undefined
      if (!isResumed && resumablePath.test(found.path)) {
        if (begun.size >= ticketsMax) begun.delete(begun.keys().next().value!)
        begun.set(ticket, { ...found, untilEpochMs: now + resumeMs })
      }
      return found
    },
  }
}

function dropOld(kept: Map<string, { readonly untilEpochMs: number }>, now: number): void {
  for (const [name, { untilEpochMs }] of kept) if (untilEpochMs < now) kept.delete(name)
}
