// The web console in the browser: logs in, then shows the page that the address names.

import { render } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { SessionResponse } from '../../http/api/console.ts'
import { Jobs } from './jobs/jobs-page.tsx'
import { Command } from './shared/components.tsx'
import { clockText, plain, wordExactly } from './shared/format.ts'
import type { Shown } from './shared/html.ts'
import { Keys } from './shared/keys.tsx'
import { later } from './shared/lazy-page.tsx'
import { useLoss, watchChanges } from './shared/live.ts'
import { Menu } from './shared/menu.tsx'
import { isExact, showColors } from './shared/preferences.ts'
import { usePlace, type PageProps, type Place } from './shared/route.ts'
import { doorNow, logIn, Refused, takeCode } from './shared/session.ts'

const JobView = later('JobView', () => import('./jobs/job-page.tsx'))
const Verify = later('Verify', () => import('./accounting/verify-page.tsx'))
const GoTo = later('GoTo', () => import('./shared/go-to.tsx'))
const Site = later('Site', () => import('./sites/site-page.tsx'))
const OneSite = later('OneSite', () => import('./sites/one-site-page.tsx'))
const Sites = later('Sites', () => import('./sites/sites-page.tsx'))

type Who = SessionResponse | Refused | undefined

function Console({ opening }: { opening: Promise<SessionResponse> }): Shown {
  const [who, setWho] = useState<Who>()
  const place = usePlace()
  useEffect(() => {
    opening
      .then((session) => {
        setWho(session)
        showColors()
        addEventListener('storage', heedConstraints)
        heedConstraints()
        return watchChanges(session)
      })
      .catch((cause: unknown) =>
        setWho(
          cause instanceof Refused
            ? cause
            : new Refused('away', 'The site does not answer. Does gridnode open still run?'),
        ),
      )
  }, [opening])
  // As in the first file, which is there before the others.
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

/** Whichever page is open tells of a job that ends, if somebody wished it in one of them. */
function heedConstraints(): void {
  if (!Object.keys(localStorage).some((name) => name.startsWith('gridnode tell '))) return
  import('./jobs/ended-jobs.ts').then(
    ({ tellEnds }) => tellEnds(),
    () => {},
  )
}

/** Names the command that logs in, and leads to the page that was asked for. */
function LoggedOut({ why, place: { words } }: { why: Refused; place: Place }): Shown {
  const door = doorNow()
  const path = words.join('/')
  // Whoever made the link could have written anything there.
  const to = /^[\w/.-]{0,200}$/.test(path) ? path : ''
  const of = door?.federationName && (
    <>
      {' '}
      of the federation <b>{plain(door.federationName)}</b>
    </>
  )
  return (
    <main class="out">
      <h1>
        gridnode
        {door && (
          <>
            {' '}
            <span class="note">{door.site}</span>
          </>
        )}
      </h1>
      {door && (
        <>
          <p>
            This page belongs to the site <b>{door.site}</b>
            {of}. To log in, type on a machine of the site:
          </p>
          <Command words={`gridnode open${to === '' ? '' : ` ${to}`}`} />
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
  /** Whom it is for, as the node has it in `forBrowsers`. */
  readonly for: 'all' | 'user' | 'auditor' | 'admin'
  /** Another page leads there, and not the navigation. */
  readonly isLinked?: true | 'for users'
  /** The page that leads there: the menu marks it, too. */
  readonly within?: string
  readonly show: (props: PageProps) => Shown
}

/** By the first word behind the `#`, in the order of the navigation. */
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
    title: 'Money',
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
    title: 'Me',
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
    title: 'Acts',
    for: 'admin',
    isLinked: true,
    within: 'site',
    show: later('Acts', () => import('./sites/admin-log-page.tsx')),
  },
}

function isFor({ for: whom }: PageEntry, { isAdmin, isAuditor }: SessionResponse): boolean {
  return whom === 'all' || isAdmin || whom === (isAuditor ? 'auditor' : 'user')
}

function Frame({ place, who }: { place: Place; who: SessionResponse }): Shown {
  const [name = who.isAdmin ? 'site' : who.isAuditor ? 'accounts' : 'jobs', job] = place.words
  const door = doorNow()
  const lostSince = useLoss()
  const [isGoing, setGoing] = useState(false)
  const [, redraw] = useState({})
  wordExactly(isExact())
  // Many pages have a search of their own.
  const search = (): void => {
    const own = document.getElementById('search')
    if (own) own.focus()
    else setGoing(true)
  }
  useEffect(() => {
    document.title = `${job ?? pages[name]?.title ?? 'gridnode'} · ${door?.site ?? ''}`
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
        to the content
      </a>
      <header class="top">
        <span class="site">
          {door?.site}
          {door?.federationName && (
            <>
              {' '}
              <span class="note">{door.federationName}</span>
            </>
          )}
        </span>
        <Menu links={links} now={name} within={pages[name]?.within} />
        <button type="button" class="link user" onClick={() => setGoing(true)}>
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
          Not connected since {clockText(lostSince)}. What you see is from then.
        </p>
      )}
      <main id="main" tabIndex={-1}>
        {pageOf(name, place, who)}
      </main>
      <Keys search={search} redraw={() => redraw({})} />
      {isGoing && <GoTo pages={links.map(({ to }) => to)} close={() => setGoing(false)} />}
    </>
  )
}

function pageOf(name: string, place: Place, who: SessionResponse): Shown {
  const page = Object.hasOwn(pages, name) ? pages[name] : undefined
  if (page && isFor(page, who)) return <page.show place={place} who={who} />
  return (
    <>
      <h1>There is no page {plain(name)}</h1>
      <p>
        <a href="#/jobs">Jobs</a>
      </p>
    </>
  )
}

/** The address keeps the place in the page. */
function toMain(event: Event): void {
  event.preventDefault()
  document.getElementById('main')?.focus()
}

// A link that is pasted into this tab changes nothing but the part behind the #.
addEventListener('hashchange', () => {
  if (location.hash.startsWith('#in=')) location.reload()
})
document.querySelector('noscript')?.remove()
showColors()
// The site answers while the first picture is drawn; what it refuses is told then.
const opening = logIn(takeCode())
opening.catch(() => {})
render(<Console opening={opening} />, document.body)
