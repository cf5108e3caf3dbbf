// The navigation: sections in the header, or on a phone in a bar at the bottom, and the tabs of the
// current section.

import { useEffect, useRef } from 'preact/hooks'
import type { Rendered } from '../shared/html.ts'
import { Icon } from '../shared/icon.tsx'
import { matching, sectionIcons, type Route } from './routes.tsx'

interface Navigation {
  readonly routes: readonly Route[]
  readonly current: Route | undefined
}

const tabsOf = (routes: readonly Route[], name: string): readonly Route[] =>
  routes.filter(({ section, isHidden }) => section === name && !isHidden)

export function Menu({ routes, current }: Navigation): Rendered {
  const nav = useRef<HTMLElement>(null)
  useEffect(() => keepFocusVisible(nav.current!), [])
  return (
    <nav aria-label="pages" ref={nav}>
      {Object.entries(sectionIcons).map(([name, icon]) => {
        const [first] = tabsOf(routes, name)
        const mark = current === first ? 'page' : current?.section === name ? 'true' : undefined
        return (
          first && (
            <a key={name} href={`#/${first.path}`} aria-current={mark}>
              <Icon name={icon} />
              {name}
            </a>
          )
        )
      })}
    </nav>
  )
}

export function SectionTabs({ routes, current }: Navigation): Rendered | null {
  const tabs = current?.section ? tabsOf(routes, current.section) : []
  if (!current || tabs.length < 2) return null
  // A page without a tab of its own marks the tab that leads to it.
  const marked = matching(tabs, current.path.split('/'))[0] ?? tabs[0]
  return (
    <nav class="section-bar" aria-label="section">
      <div class="tabs">
        {tabs.map((tab) => (
          <a
            key={tab.path}
            href={`#/${tab.path}`}
            aria-current={tab === current ? 'page' : tab === marked ? 'true' : undefined}
          >
            {tab.title}
          </a>
        ))}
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
