// The place in the page is behind the `#` of the address: links lead there, and back works.

import { useEffect, useState } from 'preact/hooks'
import type { SessionResponse } from '../../../http/api/console.ts'

export interface Place {
  /** `#/jobs/3db7/log` is jobs, 3db7, log. */
  readonly words: readonly string[]
  readonly query: URLSearchParams
}

/** What each page is given. */
export interface PageProps {
  readonly place: Place
  readonly who: SessionResponse
}

function placeNow(): Place {
  const [path = '', query] = location.hash.replace(/^#\/?/, '').split('?')
  return { words: path.split('/').filter((word) => word !== ''), query: new URLSearchParams(query) }
}

export function usePlace(): Place {
  const [place, setPlace] = useState(placeNow)
  useEffect(() => {
    const tell = (): void => setPlace(placeNow())
    addEventListener('hashchange', tell)
    return () => removeEventListener('hashchange', tell)
  }, [])
  return place
}

type Query = Readonly<Record<string, string | number | undefined>>

/** `#/jobs?kind=failed` */
export function linkTo(path: string, query: Query = {}): string {
  return `#/${withQuery(path, query)}`
}

/** What is empty is left out. */
export function withQuery(path: string, query: Query): string {
  const pairs = Object.entries(query)
    .filter(([, value]) => value !== undefined && value !== '')
    .map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`)
  return pairs.length === 0 ? path : `${path}?${pairs.join('&')}`
}

/** Without a step for *back*: for what one types. */
export function replacePlace(link: string): void {
  history.replaceState(null, '', link)
  dispatchEvent(new HashChangeEvent('hashchange'))
}
