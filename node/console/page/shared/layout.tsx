// The building blocks of a page: its header, tabs, cards, key metrics and lists of details.

import type { Inside, Rendered, Tone } from './html.ts'

/** Starts a page. The children are its actions, of which at most one is primary. */
export function PageHeader({
  title,
  badge,
  subtitle,
  back,
  children,
}: {
  title: Inside
  badge?: Inside
  subtitle?: Inside
  /** The list that this page is an item of. */
  back?: { readonly href: string; readonly label: string } | undefined
  children?: Inside
}): Rendered {
  return (
    <header class="page-header">
      <div>
        {back && (
          <a class="crumb" href={back.href}>
            <span aria-hidden="true">←&nbsp;</span>
            {back.label}
          </a>
        )}
        <div class="row">
          <h1>{title}</h1>
          {badge}
        </div>
        {subtitle && <p class="subtitle">{subtitle}</p>}
      </div>
      {children && <div class="row">{children}</div>}
    </header>
  )
}

export interface Tab {
  readonly href: string
  readonly title: string
  readonly isCurrent: boolean
  readonly count?: number | string | undefined
}

/** Links between the views of a page. Each view has its own URL. */
export function Tabs({ label, tabs }: { label: string; tabs: readonly Tab[] }): Rendered {
  return (
    <nav class="tabs ruled" aria-label={label}>
      {tabs.map(({ href, title, isCurrent, count }) => (
        <a key={href} href={href} aria-current={isCurrent ? 'page' : undefined}>
          {title}
          {count !== undefined && <b>{count}</b>}
        </a>
      ))}
    </nav>
  )
}

export function Card({
  title,
  subtitle,
  actions,
  flush,
  children,
}: {
  title?: Inside
  subtitle?: Inside
  actions?: Inside
  /** The content, usually a table, extends to the edges. */
  flush?: boolean
  children: Inside
}): Rendered {
  return (
    <section class={flush ? 'card flush' : 'card'}>
      {title && (
        <header>
          <div>
            <h2>{title}</h2>
            {subtitle && <p class="subtitle">{subtitle}</p>}
          </div>
          {actions && <div class="row">{actions}</div>}
        </header>
      )}
      <div class="card-body">{children}</div>
    </section>
  )
}

/** A row of `Stat` cards. */
export function Stats({ children }: { children: Inside }): Rendered {
  return <div class="stats">{children}</div>
}

/** A key metric. The children, such as a sparkline or a progress bar, appear below it. */
export function Stat({
  label,
  value,
  unit,
  note,
  tone,
  href,
  children,
}: {
  label: string
  value: Inside
  unit?: string | undefined
  note?: Inside
  tone?: Tone | undefined
  href?: string | undefined
  children?: Inside
}): Rendered {
  const content = (
    <>
      <span class="stat-label">{label}</span>{' '}
      <span class={tone ? `stat-value tone-${tone}` : 'stat-value'}>
        {value}
        {unit && (
          <>
            &nbsp;<small>{unit}</small>
          </>
        )}
      </span>{' '}
      {note && <span class="stat-note">{note}</span>}
      {children}
    </>
  )
  return href ? (
    <a class="stat" href={href}>
      {content}
    </a>
  ) : (
    <div class="stat">{content}</div>
  )
}

/** Labeled values. Rows that are false or have no value are omitted. */
export function Details({
  rows,
}: {
  rows: readonly (readonly [string, Inside] | false | undefined)[]
}): Rendered {
  return (
    <dl class="details">
      {rows.map(
        (row) =>
          row &&
          (row[1] || row[1] === 0) && (
            <div key={row[0]}>
              <dt>{row[0]}</dt>
              <dd>{row[1]}</dd>
            </div>
          ),
      )}
    </dl>
  )
}
