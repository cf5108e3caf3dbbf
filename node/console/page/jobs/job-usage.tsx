// The card "Used of requested": a bar chart for each resource, and the request to use next time.

import type { JobDetail } from '../../../../protocol/api/jobs.ts'
import {
  adviceText,
  usageRows,
  usageSections,
  withRunning,
  type UsageRow,
  type UsedValue,
} from '../../../../protocol/api/text/usage-text.ts'
import { optionValues } from '../../../../protocol/scripts/options/request-directives.ts'
import { LinkButton } from '../shared/controls.tsx'
import { capitalized, plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { Progress } from '../shared/status.tsx'

export function JobUsage({ job }: { job: JobDetail }): Rendered {
  return job.tasks.running > 0 ? <LiveUsage job={job} /> : <UsageCard job={job} />
}

function LiveUsage({ job }: { job: JobDetail }): Rendered {
  const { value } = useResponse('GET /v1/jobs/:id/metrics', { id: job.job, everyMs: 5_000 })
  return <UsageCard job={withRunning(job, value?.tasks ?? [], Date.now())} />
}

function UsageCard({ job }: { job: JobDetail }): Rendered {
  const sections = usageSections(job)
  const means = job.gpus ? 'CPU and GPU are means' : 'CPU is the mean'
  return (
    <Card
      title="Used of requested"
      subtitle={`${job.tasks.total > 1 ? 'Per task. ' : ''}${means} over the run, and memory is the peak.`}
    >
      {sections.length === 0 && (
        <Charts
          rows={usageRows(job)}
          absent={job.endedEpochMs === undefined ? 'Not measured yet' : 'Not measured'}
        />
      )}
      {sections.map(({ title, rows, hasMedian, notes }) => (
        <div class="usage-section">
          {title && <h3>{capitalized(title)}</h3>}
          <Charts rows={rows} hasMedian={hasMedian} absent="Not measured" />
          {notes.length > 0 && <p class="note">{notes.join(' ')}</p>}
        </div>
      ))}
      <Advice job={job} />
    </Card>
  )
}

function Charts({
  rows,
  hasMedian = false,
  absent,
}: {
  rows: readonly UsageRow[]
  hasMedian?: boolean
  absent: string
}): Rendered {
  return (
    <dl class="usage-charts">
      {rows.map((row) => (
        <div key={row.measure}>
          <dt>
            <b>{capitalized(row.label)}</b>{' '}
            <span class="note">
              {row.requested} {row.measure === 'gpuMemoryBytes' ? 'per GPU' : 'requested'}
            </span>
          </dt>
          {!row.used && <dd class="note">{absent}</dd>}
          {row.used && hasMedian && <Bar row={row} name="Median" value={row.used.median} />}
          {row.used && <Bar row={row} name={hasMedian ? 'Maximum' : 'Used'} value={row.used.max} />}
        </div>
      ))}
    </dl>
  )
}

function Bar({ row, name, value }: { row: UsageRow; name: string; value: UsedValue }): Rendered {
  // Busy cores and GPUs are desirable, but a task is killed at the other limits.
  const isLimit = row.measure !== 'millicores' && row.measure !== 'gpuPercent'
  return (
    <dd>
      <span class="note">{name}</span> <span>{value.text}</span>
      <Progress
        label={`${name} ${row.label}`}
        value={Math.max(1, value.percent)}
        max={100}
        tone={isLimit && value.percent >= 90 ? 'warn' : 'busy'}
      />
    </dd>
  )
}

function Advice({ job }: { job: JobDetail }): Rendered | null {
  const [advice, text] = [job.usage?.advice, adviceText(job)]
  if (!advice) return text === '' ? null : <p class="usage-advice">{text}</p>
  // The page header offers to resubmit only the tasks that were killed.
  const offersAll = !job.isOthers && job.usage?.verdict !== 'killed'
  return (
    <div class="usage-advice">
      <div>
        <h3>Next time</h3>
        <p>
          <code>{advice.options}</code>
        </p>
        <p>{text}</p>
        {offersAll && (
          <LinkButton href={linkTo('submit', { again: job.job, ...optionValues(advice) })}>
            Resubmit with this request
          </LinkButton>
        )}
      </div>
      {advice.directives.length > 0 && (
        <div>
          <h3>Suggested script lines</h3>
          <pre>{plain(advice.directives.join('\n'))}</pre>
        </div>
      )}
    </div>
  )
}
