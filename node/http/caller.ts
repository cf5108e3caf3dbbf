// Defines the callers of the local API and the access rules of its endpoints. A listener
// authenticates each request and produces a `Caller`; `authorize` checks it against the `Access` of
// the endpoint.
//
// Code that depends on the kind of caller switches on `via` without a default, so that a new kind
// is a compile error wherever it is not handled.

import type { Signer } from '../../protocol/base/note.ts'
import { scopeTexts, type TokenScope } from '../../protocol/rules/jobs/users/token.ts'
import { refused, type ApiRefusal, type ApiRefused } from './refusal.ts'

/** An authenticated user: a browser's session, a remote login or a token. */
export interface Viewer {
  readonly user: string
  /** The public key of the browser, login or token. */
  readonly key: string
  /** The client's name for logs, such as `Firefox on Linux`. */
  readonly browser: string
  /** An administrator sees the entire site. */
  readonly isAdmin: boolean
  /** Access to other users' jobs: full, without script, output and results, or none. */
  readonly others: 'all' | 'summary' | 'none'
  /** An auditor sees the site's accounting and no jobs. `user` created the auditor's login. */
  readonly isAuditor?: true
  /** Present if the key is a token's [TOKEN-2]. A token is never an administrator's. */
  readonly token?: { readonly name: string; readonly scope: TokenScope }
}

/** A client of a Unix socket, which the socket's file mode has authenticated. */
export interface SocketCaller {
  readonly via: 'socket'
  /** Whether only the daemon's own account can open this socket. */
  readonly isAdmin: boolean
  /** The unverified user name that the client sent. Only the admin log and shares use it. */
  readonly claimedName: string
  /** The unverified header `x-gridnode-caller`, and the method and URL that it must cover. */
  readonly signed?: { readonly header: string; readonly target: string }
}

interface BrowserCaller {
  readonly via: 'browser'
  readonly viewer: Viewer
}

/** A command or program on another machine, authenticated by a signature or a bearer token. */
export interface RemoteCaller {
  readonly via: 'remote'
  readonly viewer: Viewer
  /** The token's key, for this request only. Present only with `Authorization: Bearer`. */
  readonly signer?: Signer
}

/** A client of the gateway or of the web console's listener that is not logged in. */
interface AnonymousCaller {
  readonly via: 'anonymous'
}

export type Caller = SocketCaller | BrowserCaller | RemoteCaller | AnonymousCaller

/** `user`: both sockets; `admin`: the administrator's socket only. */
export type SocketAccess = 'none' | 'user' | 'admin'

/**
 * `public` requires no login, and `login` accepts any role. The other values name the required
 * role; administrators have every role.
 */
export type BrowserAccess = 'none' | 'public' | 'login' | 'user' | 'auditor' | 'admin'

/**
 * Access from another machine [GATE-2]:
 * - `public`: no key is required;
 * - `read`: any login, or a token that can read jobs;
 * - `submit`: any login, or a token of scope `submit` or `all`;
 * - `user`: any login, but no token;
 * - `allocations`: an administrator's login, or a token of that scope;
 * - `admin`: an administrator's login;
 * - `local`: nobody, because the request names a path or account on the daemon's machine;
 * - `none`: nobody, because only the web console uses the route.
 */
export type RemoteAccess =
  | 'public'
  | 'read'
  | 'submit'
  | 'user'
  | 'allocations'
  | 'admin'
  | 'local'
  | 'none'

/** The token scopes that suffice for each level. A public route needs none. */
export const scopesFor: Readonly<Partial<Record<RemoteAccess, readonly TokenScope[]>>> = {
  public: [],
  read: ['read', 'submit', 'all'],
  submit: ['submit', 'all'],
  allocations: ['allocations'],
}

export interface Access<Socket = SocketAccess, Browser = BrowserAccess, Remote = RemoteAccess> {
  readonly socket: Socket
  readonly browser: Browser
  readonly remote: Remote
}

/** The kinds of caller that can reach the handler of an endpoint with this access rule. */
export type AllowedCaller<Socket, Browser, Remote> = Exclude<
  Caller,
  | (Socket extends 'none' ? SocketCaller : never)
  | (Browser extends 'none' ? BrowserCaller : never)
  | (Remote extends 'none' | 'local' ? RemoteCaller : never)
  | ('public' extends Browser | Remote ? never : AnonymousCaller)
>

/** Returns the refusal, or undefined if the caller has access. */
export function authorize(
  { socket, browser, remote }: Access,
  caller: Caller,
): ApiRefusal | undefined {
  switch (caller.via) {
    case 'socket':
      return authorizeSocket(socket, caller)
    case 'browser':
      return authorizeBrowser(browser, caller.viewer)
    case 'remote':
      return authorizeRemote(remote, caller.viewer)
    case 'anonymous':
      return browser === 'public' || remote === 'public'
        ? undefined
        : { reason: 'no_login', detail: 'log in first: gridnode open' }
    default:
      return unhandled(caller)
  }
}

function authorizeSocket(access: SocketAccess, { isAdmin }: SocketCaller): ApiRefusal | undefined {
  if (access === 'none') {
    return { reason: 'no_login', detail: 'this route requires a web console login or a token' }
  }
  return access === 'user' || isAdmin
    ? undefined
    : {
        reason: 'not_admin',
        detail: "only the site's administrator may do this: access to admin.sock is required",
      }
}

function authorizeBrowser(access: BrowserAccess, viewer: Viewer): ApiRefusal | undefined {
  if (access === 'none') {
    const detail = 'this route is not available in the web console; use the command line'
    return { reason: 'not_found', detail }
  }
  const role = viewer.isAuditor ? 'auditor' : 'user'
  if (access === 'public' || access === 'login' || access === role || viewer.isAdmin) {
    return undefined
  }
  const detail = viewer.isAuditor
    ? 'auditors have read-only access to accounting data'
    : 'an administrator login is required: gridnode open --admin'
  return { reason: 'not_admin', detail }
}

function authorizeRemote(access: RemoteAccess, viewer: Viewer): ApiRefusal | undefined {
  const { token, isAdmin, isAuditor } = viewer
  if (access === 'public') return undefined
  if (access === 'none') {
    return { reason: 'not_found', detail: 'this route is only available in the web console' }
  }
  if (access === 'local') {
    return { reason: 'local_only', detail: "this works only on the site's own machine" }
  }
  if (isAuditor) return { reason: 'not_allowed', detail: 'auditors can only use the web console' }
  if (token) return scopesFor[access]?.includes(token.scope) ? undefined : outOfScope(token)
  return (access !== 'admin' && access !== 'allocations') || isAdmin
    ? undefined
    : { reason: 'not_admin', detail: 'an administrator login is required' }
}

/** Returns the refusal of a request that exceeds a token's scope [TOKEN-2]. */
export function outOfScope({ name, scope }: NonNullable<Viewer['token']>): ApiRefusal {
  return { reason: 'not_allowed', detail: `the token ${name} ${scopeTexts[scope]}` }
}

/** Returns the caller's name for the admin log. */
export function callerName(caller: Caller): string {
  switch (caller.via) {
    case 'socket':
      return caller.claimedName
    case 'browser':
    case 'remote':
      return `${caller.viewer.user}, ${caller.viewer.browser}`
    case 'anonymous':
      return 'anonymous'
  }
}

/** Returns the authenticated user of a browser or a remote client. */
export function viewerOf(caller: Caller): Viewer | undefined {
  switch (caller.via) {
    case 'browser':
    case 'remote':
      return caller.viewer
    case 'socket':
    case 'anonymous':
      return undefined
    default:
      return unhandled(caller)
  }
}

/**
 * [GATE-3] Refuses a job or request that names a key or user other than the viewer's. Hosts and
 * other sites see signed notes, so a note does not prove who sends it.
 */
export function checkSigner(
  viewer: Viewer | undefined,
  { user, key }: { readonly user: string; readonly key: string },
): ApiRefused | undefined {
  if (!viewer || (key === viewer.key && user === viewer.user)) return undefined
  return refused(
    'not_yours',
    `expected a request from ${viewer.user} with key ${viewer.key.slice(0, 8)}, got one from ` +
      `${user} with key ${key.slice(0, 8)}`,
  )
}

/** Returns the caller's browser session, if it has one. */
export function sessionOf(caller: Caller): Viewer | undefined {
  switch (caller.via) {
    case 'browser':
      return caller.viewer
    case 'socket':
    case 'remote':
    case 'anonymous':
      return undefined
    default:
      return unhandled(caller)
  }
}

/**
 * Makes a switch exhaustive in a function that may return undefined, where a missing case would
 * otherwise compile.
 */
export function unhandled(caller: never): never {
  throw new Error(`unhandled kind of caller: ${(caller as Caller).via}`)
}
