// What surrounds every page after login: the header, the section tabs and the footer.

import { useEffect, useState } from 'preact/hooks'
import type { SessionResponse } from '../../../../protocol/api/console.ts'
import { LogOut } from '../login/log-out.tsx'
import { LinkButton } from '../shared/controls.tsx'
import { clockText, plain, setExactValues } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Icon } from '../shared/icon.tsx'
import { PageHeader } from '../shared/layout.tsx'
import { later } from '../shared/lazy-page.tsx'
import { useDisconnectedSince } from '../shared/live.ts'
import { isExact } from '../shared/preferences.ts'
import type { PageProps } from '../shared/route.ts'
import { currentSiteInfo } from '../shared/session.ts'
import { Keys } from '../shared/shortcuts.tsx'
import { Empty } from '../shared/status.tsx'
import { Menu, SectionTabs } from './menu.tsx'
import { landingPath, matching, menuRoutes, routesFor } from './routes.tsx'

const GoTo = later('GoTo', () => import('../shared/go-to.tsx'))

export function Frame({ place, who }: PageProps): Rendered {
  const words = place.words.length > 0 ? place.words : [landingPath(who)]
  const routes = routesFor(who)
  const [current] = matching(routes, words)
  const Page = current?.show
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
  const title = current && (words[current.path.split('/').length] ?? current.title)
  useEffect(() => {
    document.title = `${title ?? 'gridnode'} · ${siteInfo?.site ?? ''}`
  }, [title])
  return (
    <>
      <a class="skip" href="#main" onClick={toMain}>
        Skip to content
      </a>
      <header class="top">
        <a class="brand" href="#/">
          gridnode{' '}
          <span class="site">
            <span>{siteInfo?.site}</span>{' '}
            {siteInfo?.federationName && <span class="note">{plain(siteInfo.federationName)}</span>}
          </span>
        </a>
        <Menu routes={menuRoutes(who)} current={current} />
        <button type="button" class="top-action" title="Search" onClick={() => setSearching(true)}>
          <Icon name="search" />
          <span>Search</span>
        </button>
        <a
          class="top-action"
          href="#/help"
          title="Help"
          aria-current={current?.path === 'help' ? 'page' : undefined}
        >
          <Icon name="help" />
          <span>Help</span>
        </a>
        <Account who={who} isCurrent={current?.section === 'Profile'} />
        <LogOut />
      </header>
      <SectionTabs routes={routes} current={current} />
      {lostSince > 0 && (
        <p class="lost" role="status">
          Disconnected since {clockText(lostSince)}. The data shown may be out of date.
        </p>
      )}
      <main id="main" tabIndex={-1}>
        {Page ? <Page place={{ ...place, words }} who={who} /> : <NotFound name={words[0]!} />}
      </main>
      <Keys search={search} redraw={() => redraw({})} />
      {isSearching && <GoTo pages={routes} close={() => setSearching(false)} />}
    </>
  )
}

function Account({ who, isCurrent }: { who: SessionResponse; isCurrent: boolean }): Rendered {
  const name = (
    <>
      <Icon name="user" />
      <span>{who.isAuditor ? 'auditor' : who.user}</span>
    </>
  )
  return who.isAuditor ? (
    <span class="top-action user wide-only">{name}</span>
  ) : (
    <a
      class="top-action user"
      href="#/me"
      title="Profile"
      aria-current={isCurrent ? 'page' : undefined}
    >
      {name}
    </a>
  )
}

function NotFound({ name }: { name: string }): Rendered {
  return (
    <>
      <PageHeader title={`Page not found: ${plain(name)}`} />
      <Empty
        icon="search"
        title="There is nothing at this address"
        action={<LinkButton href="#/">Go to the start page</LinkButton>}
      >
        The link may be mistyped, or the page may require another role.
      </Empty>
    </>
  )
}

/** Focuses the content without changing the URL fragment, which contains the route. */
function toMain(event: Event): void {
  event.preventDefault()
  document.getElementById('main')?.focus()
}
