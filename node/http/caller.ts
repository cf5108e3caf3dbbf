// Defines the callers of the local API and the access rules of its endpoints. A listener
// authenticates each request and produces a `Caller`; `authorize` checks it against the `Access` of
// the endpoint.
//
// Code that depends on the kind of caller switches on `via` without a default, so that a new kind
// is a compile error wherever it is not handled.

import type { ApiRefusal } from './refusal.ts'

/** The session of a browser that is logged in. */
export interface Viewer {
  readonly user: string
  /** The browser's public key. */
  readonly key: string
  /** The browser's name, such as `Firefox on Linux`. */
  readonly browser: string
  /** An administrator sees the entire site. */
  readonly isAdmin: boolean
  /** Access to other users' jobs: full, without script, output and results, or none. */
  readonly others: 'all' | 'summary' | 'none'
  /** An auditor sees the site's accounting and no jobs. `user` created the auditor's login. */
  readonly isAuditor?: true
}

/** A client of a Unix socket, which the socket's file mode has authenticated. */
export interface SocketCaller {
  readonly via: 'socket'
  /** Whether only the daemon's own account can open this socket. */
  readonly isAdmin: boolean
  /** The unverified user name that the client sent. Only the admin log uses it. */
  readonly claimedName: string
  /** The unverified header `x-gridnode-caller`, and the method and URL that it must cover. */
  readonly signed?: { readonly header: string; readonly target: string }
}

export interface BrowserCaller {
  readonly via: 'browser'
  readonly viewer: Viewer
}

/** A client of the web console's listener that is not logged in. */
export interface AnonymousCaller {
  readonly via: 'anonymous'
}

export type Caller = SocketCaller | BrowserCaller | AnonymousCaller

/** `user`: both sockets; `admin`: the administrator's socket only. */
export type SocketAccess = 'none' | 'user' | 'admin'

/**
 * `public` requires no login, and `login` accepts any role. The other values name the required
 * role; administrators have every role.
 */
export type BrowserAccess = 'none' | 'public' | 'login' | 'user' | 'auditor' | 'admin'

export interface Access<Socket = SocketAccess, Browser = BrowserAccess> {
  readonly socket: Socket
  readonly browser: Browser
}

/** The kinds of caller that can reach the handler of an endpoint with this access rule. */
export type AllowedCaller<Socket, Browser> = Exclude<
  Caller,
  | (Socket extends 'none' ? SocketCaller : never)
  | (Browser extends 'none' ? BrowserCaller : never)
  | (Browser extends 'public' ? never : AnonymousCaller)
>

/** Returns the refusal, or undefined if the caller has access. */
export function authorize({ socket, browser }: Access, caller: Caller): ApiRefusal | undefined {
  switch (caller.via) {
    case 'socket':
      return authorizeSocket(socket, caller)
    case 'browser':
      return authorizeBrowser(browser, caller.viewer)
    case 'anonymous':
      return browser === 'public'
        ? undefined
        : { reason: 'no_login', detail: 'log in first: gridnode open' }
    default:
      return unhandled(caller)
  }
}

function authorizeSocket(access: SocketAccess, { isAdmin }: SocketCaller): ApiRefusal | undefined {
  if (access === 'none') {
    return { reason: 'no_login', detail: 'this route is only available in the web console' }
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

/** Returns the caller's name for the admin log. */
export function callerName(caller: Caller): string {
  switch (caller.via) {
    case 'socket':
      return caller.claimedName
    case 'browser':
      return `${caller.viewer.user}, ${caller.viewer.browser}`
    case 'anonymous':
      return 'anonymous'
  }
}

/** Returns the caller's browser session, if it has one. */
export function sessionOf(caller: Caller): Viewer | undefined {
  switch (caller.via) {
    case 'browser':
      return caller.viewer
    case 'socket':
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
