// The navigation menu: a bar at the top, or on a phone a bar at the bottom with the remaining links
// under *More*. The style sheet alone selects the layout.

import { useEffect, useRef } from 'preact/hooks'
import type { Shown } from './html.ts'

export interface PageLink {
  /** First route segment. */
  readonly to: string
  readonly title: string
  /** The page is reached from another page, and is listed only under *More*. */
  readonly isLinked: boolean
}

const alwaysVisible = 3

export function Menu({
  links,
  now,
  within,
}: {
  links: readonly PageLink[]
  now: string
  within?: string | undefined
}): Shown {
  const ordered = [
    ...links.filter(({ isLinked }) => !isLinked),
    ...links.filter(({ isLinked }) => isLinked),
  ]
  const shown = ({ to, title, isLinked }: PageLink): Shown => (
    <a
      key={to}
      href={`#/${to}`}
      class={isLinked ? 'linked' : undefined}
      aria-current={now === to ? 'page' : within === to ? 'true' : undefined}
    >
      {title}
    </a>
  )
  const nav = useRef<HTMLElement>(null)
  useEffect(() => keepFocusVisible(nav.current!), [])
  return (
    <nav aria-label="pages" ref={nav}>
      {ordered.slice(0, alwaysVisible).map(shown)}
      <button type="button" popovertarget="more">
        More
      </button>
      <div
        id="more"
        popover="auto"
        onClick={(event: Event) => (event.currentTarget as HTMLElement).hidePopover()}
      >
        {ordered.slice(alwaysVisible).map(shown)}
      </div>
    </nav>
  )
}

/**
 * Keeps the focused element visible when new content above it would push it under the bottom menu.
 */
function keepFocusVisible(menu: HTMLElement): () => void {
  let height = document.body.offsetHeight
  const observer = new ResizeObserver(() => {
    const grown = document.body.offsetHeight - height
    height += grown
    const { top } = menu.getBoundingClientRect()
    const edge = top > innerHeight / 2 ? top : innerHeight
    const focused = document.activeElement
    const bottom = focused?.getBoundingClientRect().bottom ?? 0
    // Does not scroll if the user has already scrolled away from the element.
    const isPushed = bottom > edge && bottom - grown <= edge
    if (isPushed && focused !== document.body) focused!.scrollIntoView({ block: 'nearest' })
  })
  // Measures growth from the time of focus. The observer alone misses changes within a frame.
  const noteHeight = (): void => {
    height = document.body.offsetHeight
  }
  observer.observe(document.body)
  addEventListener('focusin', noteHeight)
  return () => {
    observer.disconnect()
    removeEventListener('focusin', noteHeight)
  }
}
