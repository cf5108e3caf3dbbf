// Hash-based routing: the route is in the URL fragment, so that links and the back button work.

import { useLayoutEffect, useState } from 'preact/hooks'
import type { SessionResponse } from '../../../../protocol/api/console.ts'

export interface PageRoute {
  /** Path segments: `#/jobs/3db7/log` gives jobs, 3db7, log. */
  readonly words: readonly string[]
  readonly query: URLSearchParams
}

/** The props that every page receives. */
export interface PageProps {
  readonly place: PageRoute
  readonly who: SessionResponse
}

function currentRoute(): PageRoute {
  const [path = '', query] = location.hash.replace(/^#\/?/, '').split('?')
  return {
    words: path.split('/').filter((segment) => segment !== ''),
    query: new URLSearchParams(query),
  }
}

export function useRoute(): PageRoute {
  const [route, setRoute] = useState(currentRoute)
  // An ordinary effect runs after the next paint, and would miss a navigation before it.
  useLayoutEffect(() => {
    const update = (): void => setRoute(currentRoute())
    addEventListener('hashchange', update)
    return () => removeEventListener('hashchange', update)
  }, [])
  return route
}

type Query = Readonly<Record<string, string | number | undefined>>

/** Builds a link such as `#/jobs?kind=failed`. */
export function linkTo(path: string, query: Query = {}): string {
  return `#/${withQuery(path, query)}`
}

/** Appends a query string, omitting empty values. */
function withQuery(path: string, query: Query): string {
  const pairs = Object.entries(query)
    .filter(([, value]) => value !== undefined && value !== '')
    .map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`)
  return pairs.length === 0 ? path : `${path}?${pairs.join('&')}`
}

/** Navigates without adding a history entry, for use while the user types. */
export function replaceRoute(link: string): void {
  history.replaceState(null, '', link)
  dispatchEvent(new HashChangeEvent('hashchange'))
}
