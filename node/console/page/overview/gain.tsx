// The report on the gain, as `gridnode billing gain` prints it, with charts of its days.

import { useState } from 'preact/hooks'
import { hoursText } from '../../../../protocol/accounting/report-csv.ts'
import type { GainDay, GainResponse } from '../../../../protocol/api/gain.ts'
import {
  gainDate,
  gainLines,
  gainPeriod,
  savedWait,
} from '../../../../protocol/api/text/gain-text.ts'
import { dayMs } from '../../../../protocol/base/units.ts'
import { Table, type Column } from '../shared/components.tsx'
import { Button } from '../shared/controls.tsx'
import { grouped, sentence } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Stat, Stats } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { Pending } from '../shared/status.tsx'
import { Chart } from '../sites/chart.tsx'

const periods = [7, 30, 365] as const
const pollIntervalMs = 60_000
/** A line spans up to two steps, so a day without a value breaks it. */
const stepMs = 0.75 * dayMs

/** A day without a value has no point. */
type Lines = Readonly<Record<string, (day: GainDay) => number | undefined>>

const hours = (seconds: number): number => seconds / 3_600
const saved = (day: GainDay, seconds: number): number | undefined =>
  day.estimatedJobs === 0 && day.leftJobs > 0 ? undefined : hours(seconds)

const charts: Readonly<Record<string, { readonly title: string; readonly lines: Lines }>> = {
  'Core-hours': {
    title: 'Core-hours per day',
    lines: {
      Sent: (day) => hours(day.sentCoreSeconds),
      Discarded: (day) => hours(day.discardedCoreSeconds),
      Hosted: (day) => hours(day.hostedCoreSeconds),
    },
  },
  Jobs: {
    title: 'Jobs per day',
    lines: {
      Left: (day) => day.leftJobs,
      Returned: (day) => day.returnedJobs,
      Stayed: (day) => day.stayedJobs,
      Hosted: (day) => day.hostedJobs,
    },
  },
  'Wait saved': {
    title: 'Hours of waiting saved per day',
    lines: {
      Estimate: (day) => saved(day, day.savedSeconds),
      Low: (day) => saved(day, day.savedSecondsLow),
      High: (day) => saved(day, day.savedSecondsHigh),
    },
  },
}

export function Gain(): Rendered {
  const [days, setDays] = useState<number>(30)
  const { value, error } = useResponse('GET /v1/gain', { query: { days }, everyMs: pollIntervalMs })
  return (
    <div class="gain">
      <Card
        title="Gain from the federation"
        subtitle={
          value && `${value.user === undefined ? 'All jobs' : 'Your jobs'}, ${gainPeriod(value)}`
        }
        actions={
          <div class="row periods" role="group" aria-label="period">
            {periods.map((one) => (
              <Button small key={one} aria-pressed={one === days} onClick={() => setDays(one)}>
                {one} days
              </Button>
            ))}
          </div>
        }
      >
        {value ? <Report report={value} /> : <Pending error={error} />}
      </Card>
    </div>
  )
}

function Report({ report }: { report: GainResponse }): Rendered {
  const { leftJobs, returnedJobs, stayedJobs, hostedJobs } = report.total
  if (leftJobs + returnedJobs + stayedJobs + hostedJobs === 0)
    return <p class="note">No job has finished in this period.</p>
  return (
    <>
      <Stats>
        {gainLines(report).map(({ label, value, detail }) => (
          <Stat key={label} label={label} value={withGroups(value)} note={withGroups(detail)} />
        ))}
      </Stats>
      <p class="note">{sentence(report.method)}</p>
      {report.days.length > 1 && <Days report={report} />}
    </>
  )
}

function Days({ report: { days, user } }: { report: GainResponse }): Rendered {
  const [name, setName] = useState('Core-hours')
  const isShown = (line: string): boolean => line !== 'Hosted' || user === undefined
  const { title, lines } = charts[name]!
  // The axis has local dates, so each day is drawn at the local midnight of its date.
  const timeOf = ({ epochMs }: GainDay): number => Date.parse(`${gainDate(epochMs)}T00:00`)
  const pointsOf = (valueOf: Lines[string]) =>
    days.flatMap((day) => {
      const value = valueOf(day)
      return value === undefined ? [] : [{ epochMs: timeOf(day), value }]
    })
  return (
    <>
      <div class="row periods" role="group" aria-label="chart">
        <h3>{title}</h3>
        {Object.keys(charts).map((one) => (
          <Button small key={one} aria-pressed={one === name} onClick={() => setName(one)}>
            {one}
          </Button>
        ))}
      </div>
      <Chart
        title={title}
        lines={Object.entries(lines)
          .filter(([line]) => isShown(line))
          .map(([line, valueOf]) => ({ name: line, points: pointsOf(valueOf) }))}
        most={name === 'Jobs' ? 2 : 0}
        span={{ fromMs: timeOf(days[0]!), untilMs: timeOf(days.at(-1)!), stepMs, tickMsMin: dayMs }}
        text={axisText}
      />
      <details>
        <summary>Show as table</summary>
        <Table
          label="gain per day"
          columns={columns.filter((one) => isShown(String(one.title).split(' ')[0]!))}
          rows={days.toReversed()}
          keyOf={({ epochMs }) => epochMs}
        />
      </details>
    </>
  )
}

function withGroups(text: string): string {
  return text.replaceAll(/\d{4,}/g, (digits) => grouped(Number(digits)))
}

function axisText(value: number): string {
  const size = Math.abs(value)
  return size >= 1e6 ? `${value / 1e6}M` : size >= 1e3 ? `${value / 1e3}k` : String(value)
}

const jobs = (title: string, field: keyof GainDay): Column<GainDay> => ({
  title,
  number: true,
  cell: (day) => grouped(day[field]),
})
const coreHours = (title: string, field: keyof GainDay): Column<GainDay> => ({
  title: `${title} (core-h)`,
  number: true,
  cell: (day) => hoursText(day[field], 1),
})

const columns: readonly Column<GainDay>[] = [
  { title: 'Day', cell: ({ epochMs }) => gainDate(epochMs) },
  jobs('Left', 'leftJobs'),
  jobs('Stayed', 'stayedJobs'),
  jobs('Returned', 'returnedJobs'),
  jobs('Hosted', 'hostedJobs'),
  coreHours('Sent', 'sentCoreSeconds'),
  coreHours('Discarded', 'discardedCoreSeconds'),
  coreHours('Hosted', 'hostedCoreSeconds'),
  {
    title: 'Wait saved',
    wide: true,
    cell: (day) => `${savedWait(day).value}, ${savedWait(day).detail}`,
  },
]
