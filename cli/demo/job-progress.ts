// Follows a job until it finishes. With `--verbose`, prints awards, transfers and task output as
// they arrive, with the task and its site before each line of output.

import type { JobEvent, JobSummary } from '../../protocol/api/jobs.ts'
import { rangesValues } from '../../protocol/base/ranges.ts'
import { formatBytes, plural } from '../../protocol/base/units.ts'
import type { Client } from '../base/client.ts'
import { printable, type Style } from '../base/output.ts'
import { taskRanges } from '../jobs/task-rows.ts'
import { siteNames } from './federation.ts'
import type { Screen } from './screen.ts'
import { withTimeout } from './waiting.ts'

const jobSeconds = 1_200
const lastOutputSeconds = 600

/** Follows the job from submission until it finishes. */
export async function followJob(options: {
  readonly client: Client
  readonly job: string
  readonly screen: Screen
  readonly signal: AbortSignal
}): Promise<JobSummary> {
  const { client, job, signal } = options
  const stop = new AbortController()
  const combined = AbortSignal.any([signal, stop.signal])
  const outputs: Promise<void>[] = []
  const printed = new Set<string>()
  const follow = async (): Promise<JobSummary> => {
    for await (const event of client.lines('GET /v1/jobs/:id/events', {
      id: job,
      signal: combined,
    })) {
      if (event.kind === 'end') return event.summary
      await showEvent(options.screen, event, printed)
      if (event.kind !== 'award') continue
      for (const task of expandTasks(event.tasks)) {
        const label = colorBySite(
          options.screen.style,
          event.site,
          `${`task ${task}`.padEnd(8)}${event.site.padEnd(6)} |`,
        )
        outputs.push(showOutput({ ...options, signal: combined }, task, label))
      }
    }
    throw new Error(`the event stream of job ${job} closed before the job finished`)
  }
  try {
    const summary = await withTimeout(
      { what: `job ${job} to finish`, seconds: jobSeconds, signal },
      follow(),
    )
    await withTimeout(
      { what: 'the task output', seconds: lastOutputSeconds, signal },
      Promise.all(outputs),
    )
    return summary
  } finally {
    stop.abort(new Error('stopped following the job'))
    await Promise.allSettled(outputs)
  }
}

async function showEvent(screen: Screen, event: JobEvent, printed: Set<string>): Promise<void> {
  const printOnce = async (text: string): Promise<void> => {
    if (printed.has(text)) return
    printed.add(text)
    await screen.detail.line(screen.style.bold(text))
  }
  switch (event.kind) {
    case 'award': {
      const tasks = expandTasks(event.tasks)
      return printOnce(
        `award   ${event.site.padEnd(6)} gets ${plural(tasks.length, 'task')}: ` + event.tasks,
      )
    }
    case 'transfer': {
      const { direction, site, bytesDone, bytesTotal } = event
      if (bytesDone < bytesTotal) return
      const label = direction === 'in' ? 'inputs ' : 'results'
      return printOnce(`${label} ${site.padEnd(6)} ${formatBytes(bytesTotal)}`)
    }
    default:
      return
  }
}

/** Gives all lines from one site the same color. */
function colorBySite(style: Style, site: string, text: string): string {
  const colors = [style.yellow, style.green, style.cyan]
  return (colors[siteNames.indexOf(site)] ?? style.dim)(text)
}

/** Expands task ranges: `0-2,5` → 0, 1, 2, 5. */
function expandTasks(ranges: string): number[] {
  return [...rangesValues(taskRanges(ranges))]
}

async function showOutput(
  options: Parameters<typeof followJob>[0],
  task: number,
  label: string,
): Promise<void> {
  const { client, job, screen, signal } = options
  const decoder = new TextDecoder()
  let rest = ''
  const show = (line: string): Promise<void> => screen.detail.line(`${label} ${printable(line)}`)
  const query = { task, stream: 'stdout', follow: 1 } as const
  try {
    for await (const chunk of client.bytes('GET /v1/jobs/:id/log', { id: job, query, signal })) {
      const lines = (rest + decoder.decode(chunk, { stream: true })).split('\n')
      rest = lines.pop() ?? ''
      for (const line of lines) await show(line)
    }
    if (rest !== '') await show(rest)
  } catch (error) {
    if (!signal.aborted) throw error
  }
}
