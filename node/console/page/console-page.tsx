// Entry point of the web console: logs in, then renders the page that the URL selects.

import { render } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { SessionResponse } from '../../../protocol/api/console.ts'
import { Frame } from './frame/frame.tsx'
import { Verify } from './frame/routes.tsx'
import { finishSignOn } from './login/sign-on.ts'
import type { Rendered } from './shared/html.ts'
import { later } from './shared/lazy-page.tsx'
import { watchChanges } from './shared/live.ts'
import { applyTheme } from './shared/preferences.ts'
import { useRoute } from './shared/route.ts'
import { logIn, Refused, takeCode } from './shared/session.ts'
import { Loading } from './shared/status.tsx'

const Login = later('Login', () => import('./login/login-page.tsx'))

type Who = SessionResponse | Refused | undefined

function Console({ opening }: { opening: Promise<SessionResponse> }): Rendered {
  const [who, setWho] = useState<Who>()
  const place = useRoute()
  useEffect(() => {
    opening
      .then((session) => {
        setWho(session)
        applyTheme()
        addEventListener('storage', watchNotifications)
        watchNotifications()
        return watchChanges(session)
      })
      .catch((cause: unknown) =>
        setWho(
          cause instanceof Refused
            ? cause
            : new Refused('away', 'The site is not responding. Is gridnode open still running?'),
        ),
      )
  }, [opening])
  // Matches the placeholder in console-page.html, which is displayed before the scripts load.
  if (!who)
    return (
      <>
        <header class="top">
          <span class="brand">gridnode</span>
        </header>
        <main>
          <Loading />
        </main>
      </>
    )
  if (who instanceof Refused && who.code === 'offline') {
    return (
      <main id="main">
        <Verify />
      </main>
    )
  }
  if (who instanceof Refused) return <Login why={who} place={place} />
  return <Frame place={place} who={who} />
}

/** Starts watching for finished jobs if the user requested a notification in any tab. */
function watchNotifications(): void {
  if (!Object.keys(localStorage).some((name) => name.startsWith('gridnode tell '))) return
  import('./jobs/ended-jobs.ts').then(
    ({ notifyEndedJobs }) => notifyEndedJobs(),
    () => {},
  )
}

// A login link pasted into this tab changes only the fragment, so a reload is needed.
addEventListener('hashchange', () => {
  if (location.hash.startsWith('#in=')) location.reload()
})
document.body.replaceChildren()
applyTheme()
// Logs in while the first frame renders. `Console` reports any error.
const opening = finishSignOn() ?? logIn(takeCode())
opening.catch(() => {})
render(<Console opening={opening} />, document.body)
