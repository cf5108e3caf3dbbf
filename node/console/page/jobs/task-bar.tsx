// Shows a job's progress in a table row, as task counts and a short bar.

import type { TaskCounts } from '../../../../protocol/api/jobs.ts'
import { grouped } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'

const width = 80

export function TaskBar({ tasks }: { tasks: TaskCounts }): Rendered {
  const { total, done, failed, cancelled, running, returning } = tasks
  const counts = (
    <span class="counts">
      {grouped(done)}/{grouped(total)}
    </span>
  )
  if (total === 1 || done === total) return counts
  let at = 0
  const parts = (
    [
      ['done', done],
      ['failed', failed],
      ['cancelled', cancelled],
      ['running', running + returning],
    ] as const
  )
    .filter(([, count]) => count > 0)
    .map(([state, count]) => {
      const size = Math.max(1, Math.floor((count / total) * width))
      at += size
      return <rect class={state} x={at - size} width={size} height="6" />
    })
  return (
    <>
      {counts}{' '}
      <svg class="progress" viewBox={`0 0 ${width} 6`} width={width} height="6" aria-hidden="true">
        <rect class="rest" width={width} height="6" />
        {parts}
      </svg>
      {failed > 0 && (
        <>
          {' '}
          <span class="failed">{grouped(failed)} failed</span>
        </>
      )}
    </>
  )
}
