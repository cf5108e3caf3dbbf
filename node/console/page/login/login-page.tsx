// The login page: the Sign in button if the site has sign-on, and the login command.

import { useEffect, useState } from 'preact/hooks'
import type { SignOnInfo } from '../../../../protocol/api/sign-on.ts'
import { Command } from '../shared/components.tsx'
import { Button } from '../shared/controls.tsx'
import { capitalized, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import type { PageRoute } from '../shared/route.ts'
import { asRefused, currentSiteInfo, hasLoggedOut, send, type Refused } from '../shared/session.ts'
import { Banner, Loading } from '../shared/status.tsx'
import { startSignOn } from './sign-on.ts'

export function Login({ why, place }: { why: Refused; place: PageRoute }): Rendered {
  const [failure, setFailure] = useState('')
  const [isBusy, setBusy] = useState(false)
  const [info, setInfo] = useState<SignOnInfo | 'unknown'>()
  useEffect(() => void send('GET /v1/sign-on').then(setInfo, () => setInfo('unknown')), [])
  const signOn = info === 'unknown' || info?.method === 'off' ? undefined : info
  const { site, federationName } = currentSiteInfo() ?? {}
  useEffect(() => void (document.title = `Sign in · ${site ?? 'gridnode'}`), [site])
  const path = place.words.join('/')
  // The path comes from the URL and is untrusted.
  const command = /^\w[\w/.-]{0,199}$/.test(path) ? `gridnode open ${path}` : 'gridnode open'
  const isLoggedOut = why.code === 'no_login' && hasLoggedOut() && failure === ''
  const problem = failure || (isLoggedOut ? '' : why.message)
  const signIn = (): void => {
    setBusy(true)
    startSignOn(hasLoggedOut() || why.code === 'not_allowed' || why.code === 'not_yours')
      .finally(() => setBusy(false))
      .catch((cause: unknown) => setFailure(asRefused(cause).message))
  }
  return (
    <>
      <header class="top">
        <span class="brand">gridnode</span>
      </header>
      {info === undefined ? (
        <main>
          <Loading />
        </main>
      ) : (
        <main class="login">
          <div class="card">
            <h1>{site ? `Sign in to ${site}` : 'Sign in'}</h1>
            {federationName && <p class="note">A site of the federation {plain(federationName)}</p>}
            {isLoggedOut && <LoggedOut signOn={signOn} />}
            {problem !== '' && (
              <Banner tone={why.code === 'no_login' && !failure ? 'warn' : 'bad'} role="alert">
                {plain(capitalized(problem))}
              </Banner>
            )}
            {signOn && (
              <Button kind="primary" onClick={signIn}>
                {isBusy
                  ? 'Signing in…'
                  : signOn.label === ''
                    ? 'Sign in'
                    : `Sign in with ${plain(signOn.label)}`}
              </Button>
            )}
            {site && (
              <div class={signOn ? 'other-logins note' : undefined}>
                <p>
                  {signOn ? 'Or run' : 'To sign in, run'} this command on one of the site’s
                  machines:
                </p>
                <Command line={command} />
                {!signOn && (
                  <p>If you have no shell, ask the site’s administrator for a login link.</p>
                )}
              </div>
            )}
          </div>
        </main>
      )}
    </>
  )
}

function LoggedOut({ signOn }: { signOn: SignOnInfo | undefined }): Rendered {
  return (
    <Banner tone="good" title="You have logged out" role="status">
      Your jobs keep running.
      {signOn && (
        <>
          {' '}
          You may still be signed in at your institution. On a shared computer,{' '}
          {signOn.logoutUrl ? (
            <a href={signOn.logoutUrl}>sign out there too</a>
          ) : (
            'close all windows of this browser'
          )}
          .
        </>
      )}
    </Banner>
  )
}
