// Components that report a state: badges, banners, progress, and the empty, loading and error
// states of a page. No state is indicated by color alone.

import { stateText, type ShownState } from '../../../../protocol/api/shown-state.ts'
import { Button } from './controls.tsx'
import { capitalized, type State } from './format.ts'
import type { Inside, Rendered, Tone } from './html.ts'
import { Icon, type IconName } from './icon.tsx'
import { PageHeader } from './layout.tsx'
import { refreshNow } from './live.ts'

const badgeIcons = {
  neutral: undefined,
  good: 'check',
  bad: 'cross',
  warn: 'warning',
  busy: 'play',
} as const
const bannerIcons = {
  neutral: 'info',
  good: 'success',
  bad: 'error',
  warn: 'warning',
  busy: 'info',
} as const

/** One or two words. The reason for a state belongs beside the badge. */
export function Badge({
  tone = 'neutral',
  icon = badgeIcons[tone],
  children,
}: {
  tone?: Tone | undefined
  icon?: IconName | undefined
  children: Inside
}): Rendered {
  return (
    <span class={`badge tone-${tone}`}>
      {icon && <Icon name={icon} />}
      {children}
    </span>
  )
}

const stateBadges: Readonly<Record<ShownState, readonly [Tone, IconName]>> = {
  pending: ['neutral', 'clock'],
  held: ['warn', 'pause'],
  'cannot run': ['warn', 'warning'],
  placing: ['busy', 'search'],
  queued: ['neutral', 'clock'],
  booked: ['neutral', 'clock'],
  running: ['busy', 'play'],
  suspended: ['warn', 'pause'],
  returning: ['busy', 'download'],
  done: ['good', 'check'],
  failed: ['bad', 'cross'],
  cancelled: ['neutral', 'stop'],
  expired: ['bad', 'clock'],
}

/** The state of a job or task. */
export function StateBadge({
  state,
  label,
}: {
  state: State | ShownState
  label?: string | undefined
}): Rendered {
  const name = stateText(state)
  const [tone, icon] = stateBadges[name]
  return (
    <Badge tone={tone} icon={icon}>
      {label ?? capitalized(name)}
    </Badge>
  )
}

export function Banner({
  tone = 'neutral',
  title,
  large,
  role,
  actions,
  children,
}: {
  tone?: Tone
  title?: Inside
  /** The banner is the verdict of the page. */
  large?: boolean
  role?: 'status' | 'alert' | undefined
  actions?: Inside
  children?: Inside
}): Rendered {
  return (
    <div class={`banner tone-${tone}${large ? ' large' : ''}`} role={role}>
      <Icon name={bannerIcons[tone]} />
      <div class="banner-text">
        {title && <strong>{title}</strong>} {children}
      </div>
      {actions && <div class="row">{actions}</div>}
    </div>
  )
}

/** `label` names the bar for screen readers; the children are the visible amount. */
export function Progress({
  label,
  value,
  max,
  tone = 'busy',
  children,
}: {
  label: string
  value: number
  max: number
  tone?: Tone
  children?: Inside
}): Rendered {
  return (
    <div class={`meter tone-${tone}`}>
      <progress aria-label={label} value={value} max={max || 1} />
      {children && <span>{children}</span>}
    </div>
  )
}

/** Replaces an empty list. The children say what to do next. */
export function Empty({
  title,
  icon = 'list',
  action,
  children,
}: {
  title: string
  icon?: IconName
  action?: Inside
  children?: Inside
}): Rendered {
  return (
    <div class="placeholder">
      <Icon name={icon} />
      <strong>{title}</strong>
      {children && <div class="note">{children}</div>}
      {action && <div class="row">{action}</div>}
    </div>
  )
}

export function Loading({ label = 'Loading…' }: { label?: string }): Rendered {
  return (
    <div class="loading" role="status">
      {label}
    </div>
  )
}

/** By default, Retry repeats all requests of `useResponse`. */
export function ErrorState({
  error,
  title = 'Could not load the data',
  retry = refreshNow,
}: {
  error: { readonly message: string }
  title?: string
  retry?: () => void
}): Rendered {
  return (
    <Banner
      tone="bad"
      role="alert"
      title={title}
      actions={
        <Button icon="retry" onClick={() => retry()}>
          Retry
        </Button>
      }
    >
      {error.message}
    </Banner>
  )
}

/** Replaces a page, or without a title a part of one, until its data has loaded. */
export function Pending({
  title,
  error,
}: {
  title?: string
  error?: { readonly message: string } | undefined
}): Rendered {
  return (
    <>
      {title && <PageHeader title={title} />}
      {error ? <ErrorState error={error} /> : <Loading />}
    </>
  )
}
