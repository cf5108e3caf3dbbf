// A bar chart of daily cost, with the maximum in its caption.

import type { MoneyResponse } from '../../../../protocol/api/console.ts'
import { credits, hundredths } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'

const [step, width, height] = [10, 8, 60]

export function DayBars({ days }: Pick<MoneyResponse, 'days'>): Rendered {
  const max = days.reduce((one, other) => (BigInt(other.amount) > BigInt(one.amount) ? other : one))
  const heightOf = (amount: string): number =>
    amount === '0' ? 1 : Math.max(2, Number((BigInt(amount) * BigInt(height)) / BigInt(max.amount)))
  return (
    <figure class="days">
      <svg
        viewBox={`0 0 ${days.length * step} ${height}`}
        preserveAspectRatio="none"
        aria-hidden="true"
      >
        {days.map(({ day, amount }, at) => {
          const tall = heightOf(amount)
          return (
            <rect
              key={day}
              class={amount === '0' ? 'none' : ''}
              x={at * step}
              y={height - tall}
              width={width}
              height={tall}
            >
              <title>
                {day}: {credits(amount)} cr
              </title>
            </rect>
          )
        })}
      </svg>
      <figcaption>
        From <span class="whole">{days[0]!.day}</span> to today. The maximum was{' '}
        {hundredths(max.amount)} cr on <span class="whole">{max.day}</span>.
      </figcaption>
    </figure>
  )
}
