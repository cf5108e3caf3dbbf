// Handles signed key requests: adds remote logins, stores vouch notes, and manages tokens [LOGIN-1]
// [LOGIN-4] [TOKEN-2].
//
// Invariants: a token can do none of this. Only a caller on the admin socket can act for another
// user or add an administrator's login. A browser can only manage tokens and vouch, within [TOKEN-5].

import {
  browserTokenSecondsMax,
  type KeyInfo,
  type KeyResponses,
  type TokenRow,
} from '../../protocol/api/tokens.ts'
import { unreachable } from '../../protocol/base/assert.ts'
import { compareBytes } from '../../protocol/base/ids.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import { decimalCredits } from '../../protocol/base/units.ts'
import { tokenBalance } from '../../protocol/machine/home/users/token-budgets.ts'
import { isActive, keysOf } from '../../protocol/machine/home/users/users.ts'
import type { KnownKey, NewToken, StoredVouch } from '../../protocol/machine/model/user-records.ts'
import { requestAgeMsMax } from '../../protocol/rules/jobs/request.ts'
import {
  readKeyRequest,
  type KeyAction,
  type KeyRequest,
} from '../../protocol/rules/jobs/users/key-request.ts'
import {
  decodeLoginKey,
  maySubmit,
  siteKeyHash,
  tokenSecondsMax,
  type LoginKey,
  type TokenScope,
} from '../../protocol/rules/jobs/users/token.ts'
import { readVouch } from '../../protocol/rules/jobs/users/vouch.ts'
import { outOfScope, type Viewer } from '../http/caller.ts'
import { refused, type ApiRefusal, type ApiRefused, type Reply } from '../http/refusal.ts'
import type { Loop } from '../loop/loop.ts'
import { get, viewOf } from '../loop/tables.ts'
import { clock } from '../system/clock.ts'
import type { GatewayInfo } from './gateway-info.ts'
import type { Logins } from './logins.ts'
import { remoteViewer } from './remote-keys.ts'
import type { NewLogin } from './remote-logins.ts'
import type { Users } from './users.ts'

interface KeyRequestParts {
  readonly loop: Loop
  readonly users: Pick<Users, 'checkProven' | 'bind' | 'send'>
  readonly logins: Pick<Logins, 'remote'>
  readonly gateway: Pick<GatewayInfo, 'address' | 'isEnabled'>
}

interface KeyRequester {
  /** Whether the request arrived on the admin socket, or from an administrator's browser. */
  readonly isAdmin: boolean
  /** The key with which a remote caller authenticated. It must have signed the request. */
  readonly key: string | undefined
  /** Present if the request comes from the web console. */
  readonly browser: Viewer | undefined
  /** Records an action that required the admin socket. */
  log(user: string, args: readonly string[]): void
}

type Action<Kind> = Extract<KeyAction, { kind: Kind }>

export async function handleKeyRequest(
  parts: KeyRequestParts,
  note: string,
  requester: KeyRequester,
): Reply<KeyResponses[keyof KeyResponses]> {
  const read = readKeyRequest(note)
  if (!read.ok) return refused('malformed', `invalid key request: ${read.refusal}`)
  const request = read.value
  const { browser } = requester
  const refusal =
    (browser && checkBrowser(browser, request)) ?? (await checkRequester(parts, request, requester))
  if (refusal) return refusal
  const { user, key, action } = request
  switch (action.kind) {
    case 'address':
      return ok({ ...parts.gateway.address(), acceptsRemote: parts.gateway.isEnabled })
    case 'self':
      return keyInfo(parts, key)
    case 'logout': {
      const own = keyInfo(parts, key)
      return own.ok ? parts.users.send({ kind: 'keyRemoved', user: own.value.user, key }) : own
    }
    case 'add_login': {
      const isAdmin = action.admin === 1
      const added = await addLoginKey(parts, action.login_key, { user, addedBy: key, isAdmin })
      if (added.ok && isAdmin)
        requester.log(user, ['account', 'keys', 'add', '--admin', added.value.key])
      return added
    }
    case 'vouch': {
      const vouches = readVouches(action.notes, request)
      return vouches.ok
        ? parts.users.send({ kind: 'keysVouched', user, vouches: vouches.value })
        : vouches
    }
    case 'list_tokens':
      return ok(tokensOf(parts, action.owner ?? user))
    case 'add_token':
    case 'renew_token':
    case 'alter_token':
    case 'remove_token': {
      const { kind, name, owner } = action
      const done = await changeToken(parts, request, action, requester)
      const isPortal = done.ok && 'scope' in done.value && done.value.scope === 'allocations'
      if (done.ok && (owner !== undefined || isPortal)) {
        const scope = isPortal && kind === 'add_token' ? ['--scope', 'allocations'] : []
        const budget = 'budget' in action && kind !== 'add_token' ? action.budget : undefined
        const amount = budget === undefined ? [] : ['--budget', decimalCredits(budget)]
        requester.log(user, [
          'token',
          kind.replace('_token', ''),
          name,
          '--user',
          owner ?? user,
          ...scope,
          ...amount,
        ])
      }
      return done
    }
  }
}

function changeToken(
  parts: KeyRequestParts,
  request: KeyRequest,
  action: Action<`${string}_token`>,
  requester: KeyRequester,
): Reply<TokenRow | KeyResponses['remove_token']> {
  switch (action.kind) {
    case 'add_token':
      return addToken(parts, request, action, requester)
    case 'renew_token':
      return renewToken(parts, request, action, requester)
    case 'alter_token':
      return alterToken(parts, request, action)
    case 'remove_token':
      return removeToken(parts, action.owner ?? request.user, action.name)
    default:
      return unreachable(action)
  }
}

/** [TOKEN-5] */
function checkBrowser(viewer: Viewer, { user, action }: KeyRequest): ApiRefused | undefined {
  if (user !== viewer.user) return refused('not_yours', `expected a request from ${viewer.user}`)
  if (action.kind === 'remove_token') return undefined
  // [LOGIN-4] A browser opens its own tasks to other keys, and gains no access to theirs.
  if (action.kind === 'vouch' && action.notes.every((note) => signerOf(note) === viewer.key))
    return undefined
  if (action.kind === 'alter_token' && action.owner === undefined) return undefined
  const createsKey = action.kind === 'add_token' || action.kind === 'renew_token'
  if (!createsKey || action.owner !== undefined || action.notes.length > 0) {
    return refused('not_allowed', "a browser can only manage its user's tokens, and revoke tokens")
  }
  return (action.seconds ?? Infinity) <= browserTokenSecondsMax
    ? undefined
    : refused(
        'not_allowed',
        'a token created in a browser is valid for at most 30 days; use gridnode account token',
      )
}

function signerOf(note: string): string | undefined {
  const read = readVouch(note)
  return read.ok ? read.value.from : undefined
}

async function checkRequester(
  { loop, users, gateway }: KeyRequestParts,
  { user, key, site, at, action }: KeyRequest,
  requester: KeyRequester,
): Promise<ApiRefused | undefined> {
  if (site !== gateway.address().site || Math.abs(clock.systemNow() - at) > requestAgeMsMax) {
    return refused('malformed', 'the request is for another site or is older than 10 minutes')
  }
  if ((requester.key ?? key) !== key) {
    return refused('bad_signature', 'the request was not signed with the key of this login')
  }
  const { token, how } = get(loop.tables, 'keys', key) ?? {}
  if (token) return { ok: false, refusal: outOfScope(token) }
  // On a socket, `checkBrowser` would not apply.
  if (how === 'browser' && !requester.browser) {
    return refused('not_allowed', "a browser's key can manage keys only in the web console")
  }
  if (action.kind === 'address' || action.kind === 'self' || action.kind === 'logout') {
    return undefined
  }
  const option = 'owner' in action ? '--user' : 'admin' in action ? '--admin' : undefined
  if (option !== undefined && !requester.isAdmin) {
    return refused('not_admin', `${option} requires access to admin.sock on the site's machine`)
  }
  if (option === '--user') return undefined
  const unproven = users.checkProven(key, user)
  if (!unproven || !requester.isAdmin) return unproven
  // [NAME-1] A caller on the admin socket is trusted.
  const bound = await users.bind(user, key)
  return bound.ok ? undefined : bound
}

/** Registers the key in a `gnk1.` word for a user. */
export async function addLoginKey(
  parts: Omit<KeyRequestParts, 'users'>,
  word: string,
  login: Pick<NewLogin, 'user' | 'addedBy' | 'isAdmin'>,
): Reply<KeyInfo> {
  const read = readLoginKey(parts, word)
  if (!read.ok) return read
  const { key, machine } = read.value
  const added = await parts.logins.remote.add({ ...login, key, machine })
  return added.ok ? keyInfo(parts, key) : added
}

function readLoginKey(
  { gateway }: Pick<KeyRequestParts, 'gateway'>,
  word: string,
): Outcome<LoginKey, ApiRefusal> {
  const read = decodeLoginKey(word)
  if (!read.ok) return refused('malformed', read.refusal)
  const { site, key } = gateway.address()
  if (read.value.siteHash === siteKeyHash(key)) return ok(read.value)
  return refused(
    'malformed',
    `this login key was not created for ${site}: gridnode login reached another site, or its ` +
      'connection was intercepted. Nothing was added; check the address and log in again',
  )
}

function keyInfo(
  { loop, gateway }: Pick<KeyRequestParts, 'loop' | 'gateway'>,
  key: string,
): Outcome<KeyInfo, ApiRefusal> {
  const viewer = remoteViewer(loop.tables, key, clock.now())
  if (!viewer.ok) return viewer
  const { user, about, untilEpochMs, addedBy } = get(loop.tables, 'keys', key)!
  return ok({
    user,
    site: gateway.address().site,
    key,
    about,
    isAdmin: viewer.value.isAdmin,
    ...(untilEpochMs !== undefined && { untilEpochMs }),
    ...(addedBy !== undefined && { addedBy }),
  })
}

/** Each note must connect the requester's key with another, which is `other` if that is given. */
function readVouches(
  notes: readonly string[],
  { user, key, site }: KeyRequest,
  other?: string,
): Outcome<readonly StoredVouch[], ApiRefusal> {
  const vouches: StoredVouch[] = []
  for (const note of notes) {
    const read = readVouch(note)
    if (!read.ok) return refused('malformed', `invalid vouch note: ${read.refusal}`)
    const { from, to, home, until_ms } = read.value
    const connects = [key, other ?? key].every((one) => one === from || one === to)
    if (!connects || home !== site || read.value.user !== user) {
      return refused('malformed', 'the vouch note is for another key, user or site')
    }
    vouches.push({ from, to, untilEpochMs: until_ms, note })
  }
  return ok(vouches)
}

async function addToken(
  parts: KeyRequestParts,
  request: KeyRequest,
  action: Omit<Action<'add_token'>, 'kind'> & Pick<NewToken, 'replaces'>,
  requester: KeyRequester,
): Reply<TokenRow> {
  const { login_key, name, scope, budget, seconds, notes, owner, replaces } = action
  const { browser, isAdmin } = requester
  if (scope === 'allocations' && (browser || !isAdmin)) {
    return refused(
      'not_admin',
      "the scope allocations requires access to admin.sock on the site's machine",
    )
  }
  const read = readLoginKey(parts, login_key)
  if (!read.ok) return read
  const { key } = read.value
  // The administrator's key is not one of the owner's.
  const vouches = readVouches(owner === undefined ? notes : [], request, key)
  if (!vouches.ok) return vouches
  const user = owner ?? request.user
  const untilEpochMs = clock.now() + seconds * 1_000
  const origin = browser && { about: `${name}, created in ${browser.browser}` }
  const token = { user, name, scope, budget, untilEpochMs, vouches: vouches.value, ...origin }
  const added = await parts.users.send({
    kind: 'tokenAdded',
    key,
    token: { ...token, ...(replaces && { replaces }) },
    approvedBy: owner === undefined ? request.key : undefined,
  })
  return added.ok ? ok(tokenRow(parts, key, get(parts.loop.tables, 'keys', key)!)) : added
}

/** [TOKEN-6] Selects the valid token of this name, or else the one that was created last. */
async function renewToken(
  parts: KeyRequestParts,
  request: KeyRequest,
  action: Action<'renew_token'>,
  requester: KeyRequester,
): Reply<TokenRow> {
  const user = action.owner ?? request.user
  const rank = (known: KnownKey): number =>
    isActive(known) ? Number.MAX_SAFE_INTEGER : known.sinceEpochMs
  const [found] = keysOf(viewOf(parts.loop.tables), user)
    .filter(
      ([, { token, state }]) =>
        token?.name === action.name && !token.parent && state !== 'forgotten',
    )
    .sort(([, a], [, b]) => rank(b) - rank(a))
  if (!found) return noToken(user, action.name)
  const [replaces, { token, sinceEpochMs, untilEpochMs = 0 }] = found
  const lifetime = Math.max(1, Math.round((untilEpochMs - sinceEpochMs) / 1_000))
  const { scope } = token!
  const { budget = token!.budget, seconds = Math.min(lifetime, tokenSecondsMax) } = action
  if (!maySubmit(scope) && action.budget !== undefined) return noBudget(action.name, scope)
  return addToken(parts, request, { ...action, scope, budget, seconds, replaces }, requester)
}

async function alterToken(
  parts: KeyRequestParts,
  request: KeyRequest,
  { name, budget, owner }: Action<'alter_token'>,
): Reply<TokenRow> {
  const user = owner ?? request.user
  const found = tokensOf(parts, user).find((token) => token.name === name)
  if (!found) return noToken(user, name)
  if (!maySubmit(found.scope)) return noBudget(name, found.scope)
  const { key } = found
  const approvedBy = owner === undefined ? request.key : undefined
  const done = await parts.users.send({ kind: 'tokenBudgetChanged', key, budget, approvedBy })
  return done.ok ? ok(tokenRow(parts, key, get(parts.loop.tables, 'keys', key)!)) : done
}

function noToken(user: string, name: string): ApiRefused {
  return refused('not_found', `${user} has no token named ${name}; run gridnode account token`)
}

function noBudget(name: string, scope: TokenScope): ApiRefused {
  const does = scope === 'read' ? 'reads' : 'manages allocations'
  return refused('malformed', `the token ${name} only ${does}, so it has no budget`)
}

async function removeToken(
  parts: KeyRequestParts,
  user: string,
  name: string,
): Reply<KeyResponses['remove_token']> {
  const found = tokensOf(parts, user).find((token) => token.name === name)
  if (!found) return noToken(user, name)
  const done = await parts.users.send({ kind: 'keyRemoved', user, key: found.key })
  return done.ok ? ok({ ...done.value, openJobs: found.openJobs }) : done
}

/** Omits the tokens of tasks. */
export function tokensOf(parts: KeyRequestParts, user: string): readonly TokenRow[] {
  return keysOf(viewOf(parts.loop.tables), user)
    .filter(([, known]) => known.token && !known.token.parent && isActive(known, clock.now()))
    .map(([key, known]) => tokenRow(parts, key, known))
    .sort((a, b) => compareBytes(a.name, b.name))
}

function tokenRow({ loop }: KeyRequestParts, key: string, known: KnownKey): TokenRow {
  const { token, spent, held, left, openJobs } = tokenBalance(viewOf(loop.tables), key)!
  return {
    name: token.name,
    user: known.user,
    key,
    scope: token.scope,
    budget: String(token.budget),
    spent: String(spent),
    held: String(held),
    left: String(left),
    openJobs,
    sinceEpochMs: known.sinceEpochMs,
    untilEpochMs: known.untilEpochMs ?? 0,
  }
}
