// Sign-on to the web console through a reverse proxy or an OpenID Connect provider. The page starts
// an attempt, sends the browser away to authenticate, and exchanges the result for a login code.
// From there on the login is the same as with `gridnode open`.
//
// Invariants: a result is accepted only with the attempt that requested it. The proxy's header is
// read only at `sign-on`, and only on console.sock, which no other account can take over.

import type { IncomingMessage } from 'node:http'
import { toHex } from '../../../protocol/base/crypto.ts'
import { ok, type Outcome } from '../../../protocol/base/outcome.ts'
import { claimPrefix, whyNoMember } from '../../../protocol/rules/jobs/users/members.ts'
import type { SignOn } from '../../api/sign-on.ts'
import type { SignOnConfig } from '../../config/sign-on.ts'
import type { PageFile } from '../../http/authentication.ts'
import { isFromThisMachine } from '../../http/client-address.ts'
import { refused, type ApiRefusal, type Reply } from '../../http/refusal.ts'
import type { Loop } from '../../loop/loop.ts'
import { openRate } from '../../net/rate.ts'
import { clock } from '../../system/clock.ts'
import { entropy } from '../../system/entropy.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { openGroups } from '../../users/groups.ts'
import { checkUserName } from '../../users/login-names.ts'
import { findAccount } from '../../users/login-proof.ts'
import type { Logins, SignedOn } from '../../users/logins.ts'
import { bindSubject, type Subject } from '../../users/subjects.ts'
import { openAttempts } from './attempts.ts'
import { identityOf, type Accounts } from './identity.ts'
import type { Checks, Provider } from './oidc.ts'
import { proxyHeader, readProxyHeader } from './proxy-header.ts'
import { readSecret } from './secret.ts'

const concurrentMax = 32
const signOnsPerMinute = 20
const assertionMs = 60_000
const assertionsMax = 1_000
const groupsMax = 1_000
const namesMax = 10_000
/** Repeated sign-ons must not displace other entries of the bounded audit log. */
const auditIntervalMs = 12 * 3_600_000

interface SignOnParts {
  readonly directory: string
  /** The value of `console.url` at startup. */
  readonly url: string
  config(): SignOnConfig
  readonly loop: Pick<Loop, 'push' | 'tables'>
  readonly logins: Pick<Logins, 'grant'>
  readonly logger: Logger
}

type Authenticated = { readonly name: string; readonly groups?: unknown } & (
  | Subject
  | { readonly subject?: undefined }
)

const isOff = refused('not_found', 'Sign-on is not configured at this site.')
const hasExpired = refused('no_proof', 'This sign-in has expired. Sign in again.')
const tooMany = refused('busy', 'Too many sign-ins. Try again in a minute.')

export function openSignOn(parts: SignOnParts): SignOn {
  const { directory, url, loop, logins, logger } = parts
  const attempts = openAttempts()
  const groups = openGroups()
  const accounts: Accounts = { find: findAccount, groupsOf: (login) => groups.of(login) }
  const rate = openRate(signOnsPerMinute, namesMax)
  /** By code: the names that the proxy has authenticated and no page has redeemed yet. */
  const assertions = new Map<string, { name: string; state: string; untilMs: number }>()
  const auditedMs = new Map<string, number>()
  let provider: { config: SignOnConfig; secret: string; client: Provider } | undefined
  let concurrent = 0

  const methodNow = (): SignOnConfig['method'] => (url === '' ? 'off' : parts.config().method)

  const secretOf = (method: 'proxy' | 'oidc'): Outcome<string, ApiRefusal> => {
    const secret = readSecret(directory, method)
    if (secret.ok) return secret
    logger.error('sign-on is misconfigured', { error: secret.refusal })
    return refused('no_proof', "Sign-on is misconfigured. Contact the site's administrator.")
  }

  /** Anonymous clients cause these calls, so their number is bounded. */
  const withProvider = async <T>(use: (client: Provider) => Reply<T>): Reply<T> => {
    const [config, secret] = [parts.config(), secretOf('oidc')]
    if (!secret.ok) return secret
    if (concurrent >= concurrentMax) return tooMany
    concurrent += 1
    try {
      const { openProvider } = await import('./oidc.ts')
      if (provider?.config !== config || provider.secret !== secret.value) {
        provider = { config, secret: secret.value, client: openProvider(config, secret.value, url) }
      }
      return await use(provider.client)
    } finally {
      concurrent -= 1
    }
  }

  const authenticate = async (response: string, checks: Checks): Reply<Authenticated> => {
    if (methodNow() === 'oidc') {
      const done = await withProvider((client) => client.authenticate(response, checks))
      return !done.ok || rate.allow(done.value.name) ? done : tooMany
    }
    const code = new URLSearchParams(response).get('code') ?? ''
    const found = assertions.get(code)
    assertions.delete(code)
    return found?.state === checks.state && found.untilMs >= clock.now()
      ? ok({ name: found.name })
      : hasExpired
  }

  const admit = async (who: Authenticated): Reply<SignedOn> => {
    groups.expire()
    const identity = await identityOf(who.name, parts.config(), accounts).catch((error: unknown) =>
      refused('busy', `The site cannot look up accounts (${messageOf(error)}). Try again later.`),
    )
    if (!identity.ok) return identity
    const { user, account, login = user } = identity.value
    if (
      (await checkUserName(loop.tables, { user: login, account }, { user, key: '' })) !== undefined
    ) {
      return refused('not_yours', `The name ${user} belongs to a user of another domain.`)
    }
    return who.subject === undefined || bindSubject(directory, user, who)
      ? identity
      : refused(
          'not_yours',
          `The name ${user} belongs to another account of the identity provider. If it was ` +
            `reassigned, the site's administrator must run gridnode users remove ${user}.`,
        )
  }

  const audit = ({ user, role }: SignedOn): void => {
    const what = `sign-on --method ${methodNow()} --role ${role}`
    logger.info('signed on', { user, role, method: methodNow() })
    const [entry, now] = [`${user} ${what}`, clock.now()]
    if (now - (auditedMs.get(entry) ?? 0) < auditIntervalMs) return
    if (auditedMs.size >= namesMax) auditedMs.clear()
    auditedMs.set(entry, now)
    loop.push({ kind: 'acted', who: user, what })
  }

  /** [ALLOW-15] Providers omit an empty claim, and some send a single group as a string. */
  const storeGroups = (user: string, claimed: unknown): void => {
    const { source, claim } = parts.config().groups ?? {}
    if (source === undefined) return
    const all: unknown[] = [claimed ?? []].flat()
    const usable = all
      .filter((one) => typeof one === 'string')
      .filter((one) => one.isWellFormed() && whyNoMember(claimPrefix + one) === undefined)
      .slice(0, groupsMax)
    if (all.length === 0) logger.info('the identity provider sent no groups', { user, claim })
    if (usable.length < all.length) {
      logger.warn('ignored invalid or excess groups', {
        user,
        claim,
        ignored: all.length - usable.length,
        groupsMax,
      })
    }
    loop.push({ kind: 'groupsClaimed', user, source, groups: usable })
  }

  const logged = <T>(result: Outcome<T, ApiRefusal>): Outcome<T, ApiRefusal> => {
    if (!result.ok) logger.warn('sign-on refused', { ...result.refusal })
    return result
  }

  const fromProxy = (request: IncomingMessage): Outcome<PageFile, ApiRefusal> => {
    if (!isFromThisMachine(request) || request.socket.localPort !== undefined) {
      return refused('no_proof', 'The reverse proxy must connect to console.sock for sign-on.')
    }
    const secret = secretOf('proxy')
    if (!secret.ok) return secret
    const name = readProxyHeader(request.headersDistinct[proxyHeader] ?? [], secret.value)
    if (!name.ok) {
      return refused(
        'no_proof',
        `The site's reverse proxy did not authenticate this request (X-Gridnode-Sign-On: ` +
          `${name.refusal}). Contact the site's administrator.`,
      )
    }
    const state = /[?&]state=([\w-]{43})(&|$)/.exec(request.url ?? '')?.[1]
    if (state === undefined) return ok(redirect('./'))
    const now = clock.now()
    for (const [code, { untilMs }] of assertions) if (untilMs < now) assertions.delete(code)
    if (!rate.allow(name.value) || assertions.size >= assertionsMax) return tooMany
    const code = toHex(entropy.randomBytes(16))
    assertions.set(code, { name: name.value, state, untilMs: now + assertionMs })
    return ok(redirect(`./#state=${state}&code=${code}`))
  }

  return {
    info() {
      const [method, { label, logoutUrl }] = [methodNow(), parts.config()]
      return { method, label, ...(logoutUrl && { logoutUrl }) }
    },
    async start(reauthenticates) {
      if (methodNow() === 'off') return isOff
      const { attempt, checks } = attempts.issue(clock.now())
      if (methodNow() === 'proxy')
        return ok({ attempt, url: `${url}sign-on?state=${checks.state}` })
      const found = await withProvider((client) => client.authorizationUrl(checks, reauthenticates))
      return logged(found.ok ? ok({ attempt, url: found.value }) : found)
    },
    fromProxy: (request) => (methodNow() === 'proxy' ? logged(fromProxy(request)) : isOff),
    async finish(attempt, response) {
      if (methodNow() === 'off') return isOff
      const checks = attempts.verify(attempt, clock.now())
      if (!checks) return hasExpired
      const who = await authenticate(response, checks)
      const identity = logged(who.ok ? await admit(who.value) : who)
      if (!identity.ok) return identity
      if (who.ok) storeGroups(identity.value.user, who.value.groups)
      const granted = logins.grant(identity.value)
      if (granted.ok) audit(identity.value)
      return granted
    },
  }
}

function redirect(location: string): PageFile {
  const headers = { location, 'cache-control': 'no-store', 'content-length': '0' }
  return { status: 303, headers, body: new Uint8Array() }
}
