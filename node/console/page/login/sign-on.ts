// The browser's part of sign-on: leaves for the proxy or provider, and logs in on return.
//
// Invariants: a response is used only in the tab that started the attempt, and is removed from the
// address bar first. Sign-on starts only when the user asks for it.

import type { SessionResponse } from '../../../../protocol/api/console.ts'
import { loadSiteInfo, logIn, Refused, send } from '../shared/session.ts'

const pendingName = 'gridnode sign-on'

interface Pending {
  readonly attempt: string
  /** The fragment of the requested page. */
  readonly to: string
}

/** `reauthenticates` lets the user choose another account at the provider. */
export async function startSignOn(reauthenticates: boolean): Promise<void> {
  const body = reauthenticates ? { again: 1 } : {}
  const { url, attempt } = await send('POST /v1/sign-on/start', { body })
  const pending: Pending = { attempt, to: location.hash }
  sessionStorage.setItem(pendingName, JSON.stringify(pending))
  location.assign(url)
}

/** Returns undefined unless the browser has just returned from the proxy or provider. */
export function finishSignOn(): Promise<SessionResponse> | undefined {
  const response = location.hash.startsWith('#state=') ? location.hash : location.search
  if (!/[#?&](state|error)=/.test(response)) return undefined
  const { attempt, to = '' } = JSON.parse(
    sessionStorage.getItem(pendingName) ?? '{}',
  ) as Partial<Pending>
  sessionStorage.removeItem(pendingName)
  history.replaceState(null, '', `./${to}`)
  return attempt === undefined ? logIn().catch(notStartedHere) : redeem(attempt, response.slice(1))
}

function notStartedHere(error: unknown): never {
  throw error instanceof Refused && error.code === 'no_login'
    ? new Refused(
        'no_proof',
        'This sign-in was already used or began in another tab. Sign in again.',
      )
    : error
}

async function redeem(attempt: string, response: string): Promise<SessionResponse> {
  // The login page needs the site's information if the attempt is refused.
  await loadSiteInfo()
  const { code } = await send('POST /v1/sign-on/finish', { body: { attempt, response } })
  return logIn(code)
}
