// The menu of pages: a line at the top. On a phone it is at the bottom, where a thumb reaches it,
// and has room for few: the others are behind *More*. The style sheet alone decides which of the
// two.

import { useEffect, useRef } from 'preact/hooks'
import type { Shown } from './html.ts'

export interface PageLink {
  /** The first word of its address. */
  readonly to: string
  readonly title: string
  /** Another page leads there: only *More* has it, too. */
  readonly isLinked: boolean
}

const alwaysSeen = 3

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
  useEffect(() => keepFocusSeen(nav.current!), [])
  return (
    <nav aria-label="pages" ref={nav}>
      {ordered.slice(0, alwaysSeen).map(shown)}
      <button type="button" popovertarget="more">
        More
      </button>
      <div
        id="more"
        popover="auto"
        onClick={(event: Event) => (event.currentTarget as HTMLElement).hidePopover()}
      >
        {ordered.slice(alwaysSeen).map(shown)}
      </div>
    </nav>
  )
}

/** News above what has the focus would push it under a menu at the bottom. */
function keepFocusSeen(menu: HTMLElement): () => void {
  let height = document.body.offsetHeight
  const observer = new ResizeObserver(() => {
    const grown = document.body.offsetHeight - height
    height += grown
    const { top } = menu.getBoundingClientRect()
    const edge = top > innerHeight / 2 ? top : innerHeight
    const focused = document.activeElement
    const bottom = focused?.getBoundingClientRect().bottom ?? 0
    // Whoever has scrolled away from it stays where they are.
    const isPushed = bottom > edge && bottom - grown <= edge
    if (isPushed && focused !== document.body) focused!.scrollIntoView({ block: 'nearest' })
  })
  // Growth counts from the moment of focus. The observer alone misses changes within a frame.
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
