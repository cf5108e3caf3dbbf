// What several pages show in the same way: states, moments, tables, refusals, the command that does
// the same.

import type { InputHTMLAttributes } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { JobSummary } from '../../../http/api/jobs.ts'
import { age, credits, hundredths, noteText, signs, wholeDate, type State } from './format.ts'
import type { Inside, Shown } from './html.ts'
import { isExact } from './preferences.ts'
import type { Refused } from './session.ts'

export function StateMark({ state, words }: { state: State; words?: string }): Shown {
  return (
    <span class={`state ${state}`}>
      <span class="sign" aria-hidden="true">
        {signs[state]}
      </span>{' '}
      {words ?? state}
    </span>
  )
}

/** What an open job does, or how it has ended: a sign, and words that say it once. */
export function JobState({ job }: { job: JobSummary }): Shown {
  const { state, wait, isOthers } = job
  if (state === 'done' || state === 'cancelled') return <StateMark state={state} />
  if (state === 'failed' || state === 'expired') {
    return (
      <>
        <StateMark state={state} words={`${state}:`} /> <span class="note">{noteText(job)}</span>
      </>
    )
  }
  return (
    <>
      <span class={`state ${state}`}>
        <span class="sign" aria-hidden="true">
          {signs[state]}
        </span>{' '}
        <span class="unseen">{state}: </span>
      </span>
      {state === 'held' && wait?.reason === 'held' && !isOthers
        ? 'held: you may release it'
        : noteText(job)}
    </>
  )
}

/** Of microcredits, to the hundredth of a credit; exactly for those who point at it or ask. */
export function Money({ amount }: { amount: string }): Shown {
  return <span title={`${credits(amount)} cr`}>{hundredths(amount)}</span>
}

/** `12m`, with the whole date for those who point at it or ask. */
export function Ago({ at, until }: { at: number; until?: number | undefined }): Shown {
  const date = isExact() && ` (${until === undefined ? '' : 'from '}${wholeDate(at)})`
  return (
    <time dateTime={new Date(at).toISOString()} title={wholeDate(at)}>
      {age(at, until)}
      {date}
    </time>
  )
}

/** An option is not broken at its hyphens. */
const wholeOptions = (words: string): readonly Inside[] =>
  words
    .split(/(?<= )(--[a-z][a-z-]{0,20})(?= |$)/)
    .map((part, at) => (at % 2 === 0 ? part : <span class="option">{part}</span>))

export function Command({ words }: { words: string }): Shown {
  const [copied, setCopied] = useState(false)
  const copy = (): void => {
    void navigator.clipboard?.writeText(words).then(
      () => setCopied(true),
      () => {},
    )
  }
  return (
    <button type="button" class="command" onClick={copy} title="copy">
      <code>{wholeOptions(words)}</code>
      <span class="copied" role="status">
        {copied ? 'copied' : ''}
      </span>
    </button>
  )
}

/** An input whose text counts once one has finished: until then it stays while the page changes. */
export function Typed({
  value,
  ...others
}: { value: string } & InputHTMLAttributes<HTMLInputElement>): Shown {
  const input = useRef<HTMLInputElement>(null)
  useLayoutEffect(() => {
    input.current!.value = value
  }, [value])
  return <input ref={input} {...others} />
}

const readOutMs = 5_000

/** Tells a change to those who hear the page. What follows soon waits: nobody is drowned in it. */
export function ReadOut({ text }: { text: string }): Shown {
  const [said, say] = useState('')
  const last = useRef({ text, atMs: -Infinity })
  useEffect(() => {
    if (text === last.current.text) return undefined
    const timer = setTimeout(
      () => {
        last.current = { text, atMs: performance.now() }
        say(text)
      },
      last.current.atMs + readOutMs - performance.now(),
    )
    return () => clearTimeout(timer)
  }, [text])
  return (
    <span class="unseen" role="status">
      {said}
    </span>
  )
}

export function Refusal({ error }: { error: Refused }): Shown {
  return (
    <p class="refusal" role="alert">
      {error.message}
    </p>
  )
}

export interface Column<Row> {
  readonly title: string
  readonly number?: boolean
  /** Takes what room there is. */
  readonly wide?: boolean
  /** Its title is only read out. */
  readonly plain?: boolean
  /** By what the table is sorted when one asks for this column. */
  readonly sort?: string
  /** The largest then comes first. */
  readonly isDescending?: boolean
  cell(row: Row): Inside
}

/** How a table is sorted, such as `cost`, or `-cost` for the other way round. */
export interface Order {
  readonly by: string
  linkTo(by: string): string
}

/** On a narrow screen each row is a card, whose lines have the titles of the columns. */
export function Table<Row>({
  label,
  columns,
  rows,
  keyOf,
  order,
}: {
  label: string
  columns: readonly Column<Row>[]
  rows: readonly Row[]
  keyOf: (row: Row) => string | number
  order?: Order
}): Shown {
  const kind = ({ number, wide }: Column<Row>): string =>
    `${number ? 'number' : ''} ${wide ? 'wide' : ''}`.trim()
  return (
    <table role="table">
      <caption class="unseen">{label}</caption>
      <thead role="rowgroup">
        <tr role="row">
          {columns.map((column) => (
            <th
              scope="col"
              role="columnheader"
              class={kind(column)}
              aria-sort={sortedBy(column, order)}
            >
              {column.plain ? (
                <span class="unseen">{column.title}</span>
              ) : order && column.sort !== undefined ? (
                <SortLink column={column} order={order} />
              ) : (
                column.title
              )}
            </th>
          ))}
        </tr>
      </thead>
      <tbody role="rowgroup">
        {rows.map((row) => (
          <tr role="row" key={keyOf(row)}>
            {columns.map((column) => (
              <td
                role="cell"
                class={kind(column)}
                data-title={column.plain ? undefined : column.title}
              >
                <div>{column.cell(row)}</div>
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  )
}

function sortedBy<Row>(
  { sort, isDescending = false }: Column<Row>,
  order: Order | undefined,
): 'ascending' | 'descending' | undefined {
  if (!order || sort === undefined || order.by.replace('-', '') !== sort) return undefined
  return order.by.startsWith('-') === isDescending ? 'ascending' : 'descending'
}

function SortLink({
  column: { title, sort = '' },
  order,
}: {
  column: Column<unknown>
  order: Order
}): Shown {
  const mark = order.by === sort ? ' ↓' : order.by === `-${sort}` ? ' ↑' : ''
  return (
    <a href={order.linkTo(order.by === sort ? `-${sort}` : sort)}>
      {title}
      <span aria-hidden="true">{mark}</span>
    </a>
  )
}
