// A list of periods on a common time axis. Each row states its times as text, so the bars are only
// an illustration, and the keyboard and screen readers use an ordinary list.

import { clockText } from '../shared/format.ts'
import type { Inside, Rendered, Tone } from '../shared/html.ts'

export interface Period {
  readonly key: string
  readonly title: Inside
  readonly note: Inside
  readonly startEpochMs: number
  readonly endEpochMs: number
  readonly tone: Tone
  /** A price or state, and the row's action. */
  readonly aside: Inside
}

export function Timeline({
  label,
  periods,
}: {
  label: string
  periods: readonly Period[]
}): Rendered {
  const now = Date.now()
  const from = Math.min(...periods.map(({ startEpochMs }) => startEpochMs), now)
  const until = Math.max(...periods.map(({ endEpochMs }) => endEpochMs), now + 60_000)
  const percent = (ms: number): string => `${((100 * ms) / (until - from)).toFixed(2)}%`
  return (
    <div class="rental-timeline">
      <div class="rental-axis" aria-hidden="true">
        <span>{from === now ? 'Now' : clockText(from)}</span>
        <span>{clockText((from + until) / 2)}</span>
        <span>{clockText(until)}</span>
      </div>
      <ol aria-label={label}>
        {periods.map(({ key, title, note, startEpochMs: start, endEpochMs: end, tone, aside }) => (
          <li key={key}>
            <div>
              <strong>{title}</strong> <div class="note">{note}</div>
            </div>
            <div class="rental-period">
              <div class="rental-track" aria-hidden="true">
                <i
                  class={`is-${tone}`}
                  style={{ left: percent(start - from), width: percent(end - start) }}
                />
                {from < now && <b title="Now" style={{ left: percent(now - from) }} />}
              </div>
              {periodText({ startEpochMs: start, endEpochMs: end })}
            </div>
            <div class="row">{aside}</div>
          </li>
        ))}
      </ol>
    </div>
  )
}

export function periodText(period: Pick<Period, 'startEpochMs' | 'endEpochMs'>): string {
  return `${clockText(period.startEpochMs)} to ${clockText(period.endEpochMs)}`
}
