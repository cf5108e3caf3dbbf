// Entry point of the web console: logs in, then renders the page that the URL selects.

import { render } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { SessionResponse } from '../../http/api/console.ts'
import { Jobs } from './jobs/jobs-page.tsx'
import { Command } from './shared/components.tsx'
import { clockText, plain, setExactValues } from './shared/format.ts'
import type { Shown } from './shared/html.ts'
import { later } from './shared/lazy-page.tsx'
import { useDisconnectedSince, watchChanges } from './shared/live.ts'
import { Menu } from './shared/menu.tsx'
import { applyTheme, isExact } from './shared/preferences.ts'
import { useRoute, type PageProps, type PageRoute } from './shared/route.ts'
import { currentSiteInfo, logIn, Refused, takeCode } from './shared/session.ts'
import { Keys } from './shared/shortcuts.tsx'

const JobView = later('JobView', () => import('./jobs/job-page.tsx'))
const Verify = later('Verify', () => import('./accounting/verify-page.tsx'))
const GoTo = later('GoTo', () => import('./shared/go-to.tsx'))
const Site = later('Site', () => import('./sites/site-page.tsx'))
const OneSite = later('OneSite', () => import('./sites/one-site-page.tsx'))
const Sites = later('Sites', () => import('./sites/sites-page.tsx'))

type Who = SessionResponse | Refused | undefined

function Console({ opening }: { opening: Promise<SessionResponse> }): Shown {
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
      <header class="top">
        <span class="site">gridnode</span>
      </header>
    )
  if (who instanceof Refused && who.code === 'offline') {
    return (
      <main id="main">
        <Verify />
      </main>
    )
  }
  if (who instanceof Refused) return <LoggedOut why={who} place={place} />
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

/** Shows the login command, which also opens the requested page. */
function LoggedOut({ why, place: { words } }: { why: Refused; place: PageRoute }): Shown {
  const siteInfo = currentSiteInfo()
  const path = words.join('/')
  // The path comes from the URL and is untrusted.
  const to = /^[\w/.-]{0,200}$/.test(path) ? path : ''
  const of = siteInfo?.federationName && (
    <>
      {' '}
      in the federation <b>{plain(siteInfo.federationName)}</b>
    </>
  )
  return (
    <main class="out">
      <h1>
        gridnode
        {siteInfo && (
          <>
            {' '}
            <span class="note">{siteInfo.site}</span>
          </>
        )}
      </h1>
      {siteInfo && (
        <>
          <p>
            This is the console of site <b>{siteInfo.site}</b>
            {of}. To log in, run this command on one of the site’s machines:
          </p>
          <Command line={`gridnode open${to === '' ? '' : ` ${to}`}`} />
        </>
      )}
      {why.message !== '' && (
        <p class="note" role="alert">
          {plain(why.message)}
        </p>
      )}
    </main>
  )
}

interface PageEntry {
  readonly title: string
  /** Required role, as in the daemon's `forBrowsers`. */
  readonly for: 'all' | 'user' | 'auditor' | 'admin'
  /** The page is reached from another page, not from the navigation bar. */
  readonly isLinked?: true | 'for users'
  /** The parent page, which the menu highlights too. */
  readonly within?: string
  readonly show: (props: PageProps) => Shown
}

/** Pages by the first route segment, in navigation order. */
const pages: Readonly<Record<string, PageEntry>> = {
  jobs: {
    title: 'Jobs',
    for: 'user',
    show: ({ place, who: { seesOthers } }) =>
      place.words.length > 1 ? (
        <JobView place={place} />
      ) : (
        <Jobs query={place.query} seesOthers={seesOthers} />
      ),
  },
  submit: {
    title: 'Submit',
    for: 'user',
    show: later('Submit', () => import('./submit/submit-page.tsx')),
  },
  sites: {
    title: 'Sites',
    for: 'all',
    show: ({ place: { words, query } }) =>
      words[1] === undefined ? <Sites query={query} /> : <OneSite key={words[1]} name={words[1]} />,
  },
  money: {
    title: 'Usage',
    for: 'user',
    show: later('Money', () => import('./accounting/usage-page.tsx')),
  },
  reports: {
    title: 'Reports',
    for: 'user',
    isLinked: true,
    show: later('Reports', () => import('./accounting/reports-page.tsx')),
  },
  me: {
    title: 'Profile',
    for: 'user',
    isLinked: true,
    show: later('Me', () => import('./profile/profile-page.tsx')),
  },
  site: { title: 'Site', for: 'admin', show: ({ place }) => <Site place={place} /> },
  federation: {
    title: 'Federation',
    for: 'auditor',
    show: later('Federation', () => import('./sites/federation-page.tsx')),
  },
  accounts: {
    title: 'Accounts',
    for: 'auditor',
    show: later('Accounts', () => import('./accounting/accounts-page.tsx')),
  },
  ledger: {
    title: 'Ledger',
    for: 'all',
    isLinked: 'for users',
    show: later('Ledger', () => import('./accounting/ledger-page.tsx')),
  },
  verify: {
    title: 'Verify',
    for: 'all',
    isLinked: true,
    within: 'ledger',
    show: () => <Verify />,
  },
  acts: {
    title: 'Audit log',
    for: 'admin',
    isLinked: true,
    within: 'site',
    show: later('Acts', () => import('./sites/admin-log-page.tsx')),
  },
}

function isFor({ for: role }: PageEntry, { isAdmin, isAuditor }: SessionResponse): boolean {
  return role === 'all' || isAdmin || role === (isAuditor ? 'auditor' : 'user')
}

function Frame({ place, who }: { place: PageRoute; who: SessionResponse }): Shown {
  const [name = who.isAdmin ? 'site' : who.isAuditor ? 'accounts' : 'jobs', job] = place.words
  const siteInfo = currentSiteInfo()
  const lostSince = useDisconnectedSince()
  const [isSearching, setSearching] = useState(false)
  const [, redraw] = useState({})
  setExactValues(isExact())
  // Prefers the page's own search field, if it has one.
  const search = (): void => {
    const own = document.getElementById('search')
    if (own) own.focus()
    else setSearching(true)
  }
  useEffect(() => {
    document.title = `${job ?? pages[name]?.title ?? 'gridnode'} · ${siteInfo?.site ?? ''}`
  }, [name, job])
  const isUser = !who.isAdmin && !who.isAuditor
  const links = Object.entries(pages)
    .filter(([to, page]) => isFor(page, who) && to !== 'me')
    .map(([to, { title, isLinked }]) => ({
      to,
      title,
      isLinked: isLinked === true || (isLinked === 'for users' && isUser),
    }))
  return (
    <>
      <a class="skip" href="#main" onClick={toMain}>
        skip to content
      </a>
      <header class="top">
        <span class="site">
          {siteInfo?.site}
          {siteInfo?.federationName && (
            <>
              {' '}
              <span class="note">{siteInfo.federationName}</span>
            </>
          )}
        </span>
        <Menu links={links} now={name} within={pages[name]?.within} />
        <button type="button" class="link user" onClick={() => setSearching(true)}>
          search
        </button>
        {who.isAuditor ? (
          <span class="user">auditor</span>
        ) : (
          <a class="user" href="#/me" aria-current={name === 'me' ? 'page' : undefined}>
            {who.user}
          </a>
        )}
      </header>
      {lostSince > 0 && (
        <p class="lost" role="status">
          Disconnected since {clockText(lostSince)}. The data shown may be out of date.
        </p>
      )}
      <main id="main" tabIndex={-1}>
        {pageOf(name, place, who)}
      </main>
      <Keys search={search} redraw={() => redraw({})} />
      {isSearching && <GoTo pages={links.map(({ to }) => to)} close={() => setSearching(false)} />}
    </>
  )
}

function pageOf(name: string, place: PageRoute, who: SessionResponse): Shown {
  const page = Object.hasOwn(pages, name) ? pages[name] : undefined
  if (page && isFor(page, who)) return <page.show place={place} who={who} />
  return (
    <>
      <h1>Page not found: {plain(name)}</h1>
      <p>
        <a href="#/jobs">Jobs</a>
      </p>
    </>
  )
}

/** Focuses the content without changing the URL fragment, which contains the route. */
function toMain(event: Event): void {
  event.preventDefault()
  document.getElementById('main')?.focus()
}

// A login link pasted into this tab changes only the fragment, so a reload is needed.
addEventListener('hashchange', () => {
  if (location.hash.startsWith('#in=')) location.reload()
})
document.querySelector('noscript')?.remove()
applyTheme()
// Logs in while the first frame renders. `Console` reports any error.
const opening = logIn(takeCode())
opening.catch(() => {})
render(<Console opening={opening} />, document.body)
