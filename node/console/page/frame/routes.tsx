// The table of all pages. The router, the navigation, the section tabs and the search derive from
// it. Paths appear in mails and in `gridnode open PATH`, so existing ones must keep working.

import type { SessionResponse } from '../../../../protocol/api/console.ts'
import { Jobs } from '../jobs/jobs-page.tsx'
import { Overview } from '../overview/overview-page.tsx'
import type { Rendered } from '../shared/html.ts'
import type { IconName } from '../shared/icon.tsx'
import { later } from '../shared/lazy-page.tsx'
import type { PageProps } from '../shared/route.ts'

export const Verify = later('Verify', () => import('../accounting/verify-page.tsx'))
const JobView = later('JobView', () => import('../jobs/job-page.tsx'))
const Members = later('Members', () => import('../admin/members-page.tsx'))
const OneSite = later('OneSite', () => import('../sites/one-site-page.tsx'))
const Sites = later('Sites', () => import('../sites/sites-page.tsx'))
const Usage = later('Usage', () => import('../accounting/usage-page.tsx'))

/** The sections of the navigation bar, in order. */
export const sectionIcons = {
  Overview: 'overview',
  Jobs: 'list',
  Sites: 'server',
  Usage: 'chart',
  Billing: 'card',
  Audit: 'shield',
} as const satisfies Record<string, IconName>

export interface Route {
  /** The route also matches longer paths. The longest match applies. */
  readonly path: string
  readonly title: string
  readonly section?: keyof typeof sectionIcons | 'Profile'
  /** Required role, as in the daemon's `forBrowsers`. Administrators have all roles. */
  readonly for: 'all' | 'user' | 'auditor' | 'admin'
  /** The page has no tab in its section. */
  readonly isHidden?: true
  readonly show: (props: PageProps) => Rendered
}

/** In tab order. A section opens with the first tab that the user may see. */
const routes: readonly Route[] = [
  { path: 'overview', title: 'Overview', section: 'Overview', for: 'user', show: Overview },

  {
    path: 'jobs',
    title: 'Jobs',
    section: 'Jobs',
    for: 'user',
    show: ({ place, who: { seesOthers } }) =>
      place.words.length > 1 ? (
        <JobView place={place} />
      ) : (
        <Jobs query={place.query} seesOthers={seesOthers} />
      ),
  },
  {
    path: 'submit',
    title: 'Submit job',
    section: 'Jobs',
    for: 'user',
    isHidden: true,
    show: later('Submit', () => import('../submit/submit-page.tsx')),
  },
  {
    path: 'rentals',
    title: 'Rentals',
    section: 'Jobs',
    for: 'user',
    show: later('Rentals', () => import('../rentals/rentals-page.tsx')),
  },
  {
    path: 'rentals/new',
    title: 'Rent machines',
    section: 'Jobs',
    for: 'user',
    isHidden: true,
    show: later('Rent', () => import('../rentals/rent-page.tsx')),
  },
  {
    path: 'guests',
    title: 'Guest jobs',
    section: 'Jobs',
    for: 'admin',
    show: later('Guests', () => import('../admin/guests-page.tsx')),
  },
  {
    path: 'site/queue',
    title: 'Queue',
    section: 'Jobs',
    for: 'admin',
    show: later('Queue', () => import('../sites/queue-page.tsx')),
  },

  {
    path: 'sites',
    title: 'Sites',
    section: 'Sites',
    for: 'all',
    show: ({ place: { words, query } }) =>
      words[1] === undefined ? <Sites query={query} /> : <OneSite key={words[1]} name={words[1]} />,
  },
  {
    path: 'site',
    title: 'This site',
    section: 'Sites',
    for: 'admin',
    show: later('Site', () => import('../sites/site-page.tsx')),
  },
  {
    path: 'site/history',
    title: 'History',
    section: 'Sites',
    for: 'admin',
    show: later('History', () => import('../sites/history-page.tsx')),
  },
  {
    path: 'federation',
    title: 'Federation',
    section: 'Sites',
    for: 'auditor',
    show: later('Federation', () => import('../sites/federation-page.tsx')),
  },
  {
    path: 'federation/governance',
    title: 'Governance',
    section: 'Sites',
    for: 'auditor',
    show: later('Governance', () => import('../sites/governance-page.tsx')),
  },
  {
    path: 'federation/members',
    title: 'Members and invitations',
    section: 'Sites',
    for: 'admin',
    show: Members,
  },
  {
    path: 'federation/members',
    title: 'Members',
    section: 'Sites',
    for: 'auditor',
    show: Members,
  },

  { path: 'money', title: 'Usage', section: 'Usage', for: 'user', show: Usage },
  { path: 'reports', title: 'Reports', section: 'Usage', for: 'user', isHidden: true, show: Usage },
  {
    path: 'projects',
    title: 'Projects',
    section: 'Usage',
    for: 'user',
    isHidden: true,
    show: Usage,
  },
  {
    path: 'users',
    title: 'Users',
    section: 'Usage',
    for: 'admin',
    show: later('Users', () => import('../admin/users-page.tsx')),
  },

  {
    path: 'accounts',
    title: 'Accounts',
    section: 'Billing',
    for: 'auditor',
    show: later('Accounts', () => import('../accounting/accounts-page.tsx')),
  },

  { path: 'verify', title: 'Verify', section: 'Audit', for: 'all', show: () => <Verify /> },
  {
    path: 'ledger',
    title: 'Ledger',
    section: 'Audit',
    for: 'all',
    show: later('Ledger', () => import('../accounting/ledger-page.tsx')),
  },
  {
    path: 'ledger/evidence',
    title: 'Evidence',
    section: 'Audit',
    for: 'all',
    show: later('Evidence', () => import('../accounting/evidence-page.tsx')),
  },
  {
    path: 'acts',
    title: 'Audit log',
    section: 'Audit',
    for: 'admin',
    show: later('Acts', () => import('../sites/admin-log-page.tsx')),
  },

  {
    path: 'me',
    title: 'Profile',
    section: 'Profile',
    for: 'user',
    show: later('Me', () => import('../profile/profile-page.tsx')),
  },
  {
    path: 'me/tokens',
    title: 'API tokens',
    section: 'Profile',
    for: 'user',
    show: later('Tokens', () => import('../profile/tokens-page.tsx')),
  },

  {
    path: 'help',
    title: 'Help',
    for: 'all',
    show: later('Help', () => import('../help/help-page.tsx')),
  },
]

export function routesFor({ isAdmin, isAuditor }: SessionResponse): readonly Route[] {
  const role = isAuditor ? 'auditor' : 'user'
  const allowed = routes.filter((route) => route.for === 'all' || isAdmin || route.for === role)
  // If a path has a row for each of several roles, the first applies.
  return allowed.filter((route) => allowed.find(({ path }) => path === route.path) === route)
}

/** Other users reach the audit pages through the search, and from Usage and Help. */
export function menuRoutes(who: SessionResponse): readonly Route[] {
  return routesFor(who).filter(({ section }) => section !== 'Audit' || who.isAdmin || who.isAuditor)
}

export const landingPath = ({ isAuditor }: SessionResponse): string =>
  isAuditor ? 'verify' : 'overview'

/** Returns the routes that match a path, the longest first. */
export function matching(all: readonly Route[], words: readonly string[]): readonly Route[] {
  return all
    .filter(({ path }) => `${words.join('/')}/`.startsWith(`${path}/`))
    .toSorted((a, b) => b.path.length - a.path.length)
}
