// Components shared by several pages: amounts, times, tables, errors and the equivalent command.

import type { ComponentProps, InputHTMLAttributes } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { age, credits, fullDate, hundredths, jobName, message } from './format.ts'
import type { Inside, Rendered } from './html.ts'
import { Stat } from './layout.tsx'
import { isExact } from './preferences.ts'
import { linkTo } from './route.ts'
import type { Refused } from './session.ts'

/**
 * Shows microcredits rounded to 0.01 credits. The tooltip and the exact values setting show the
 * full amount.
 */
export function Money({ amount }: { amount: string | bigint }): Rendered {
  return <span title={`${credits(amount)} cr`}>{hundredths(amount)}</span>
}

/** A key metric in credits. */
export function MoneyStat({
  amount,
  ...others
}: { amount: string | bigint } & Omit<ComponentProps<typeof Stat>, 'value' | 'unit'>): Rendered {
  return <Stat value={<Money amount={amount} />} unit="cr" {...others} />
}

/** Shows an age, such as `12m`. The tooltip and the exact values setting show the full date. */
export function Ago({ at, until }: { at: number; until?: number | undefined }): Rendered {
  const date = isExact() && ` (${until === undefined ? '' : 'from '}${fullDate(at)})`
  return (
    <time dateTime={new Date(at).toISOString()} title={fullDate(at)}>
      {age(at, until)}
      {date}
    </time>
  )
}

/** Prevents line breaks at the hyphens of an option. */
const unbrokenOptions = (line: string): readonly Inside[] =>
  line
    .split(/(?<= )(--[a-z][a-z-]{0,20})(?= |$)/)
    .map((part, at) => (at % 2 === 0 ? part : <span class="option">{part}</span>))

export function Command({ line }: { line: string }): Rendered {
  const [copied, setCopied] = useState(false)
  const copy = (): void => {
    void navigator.clipboard?.writeText(line).then(
      () => setCopied(true),
      () => {},
    )
  }
  return (
    <button type="button" class="command" onClick={copy} title="Copy">
      <code>{unbrokenOptions(line)}</code>
      <span class="copied" role="status">
        {copied ? 'Copied' : ''}
      </span>
    </button>
  )
}

/** Ends a page with its equivalent command. */
export function CommandFooter({ line }: { line: string }): Rendered {
  return (
    <div class="foot">
      <Command line={line} />
    </div>
  )
}

/**
 * An input that commits its value on change, so that a re-render does not overwrite what is being
 * typed.
 */
export function Typed({
  value,
  ...others
}: { value: string } & InputHTMLAttributes<HTMLInputElement>): Rendered {
  const input = useRef<HTMLInputElement>(null)
  useLayoutEffect(() => {
    input.current!.value = value
  }, [value])
  return <input ref={input} {...others} />
}

const readOutMs = 5_000

/** Announces changes to screen readers, throttled so that rapid changes do not flood the user. */
export function ReadOut({ text }: { text: string }): Rendered {
  const [announced, announce] = useState('')
  const last = useRef({ text, atMs: -Infinity })
  useEffect(() => {
    if (text === last.current.text) return undefined
    const timer = setTimeout(
      () => {
        last.current = { text, atMs: performance.now() }
        announce(text)
      },
      last.current.atMs + readOutMs - performance.now(),
    )
    return () => clearTimeout(timer)
  }, [text])
  return (
    <span class="unseen" role="status">
      {announced}
    </span>
  )
}

export function Refusal({ error }: { error: Refused }): Rendered {
  return (
    <p class="refusal" role="alert">
      {message(error.message)}
    </p>
  )
}

export interface Column<Row> {
  readonly title: string
  readonly number?: boolean
  /** The column takes the remaining width. */
  readonly wide?: boolean
  /** The title is visible only to screen readers. */
  readonly plain?: boolean
  /** Sort key of the column. */
  readonly sort?: string
  /** The column sorts in descending order by default. */
  readonly isDescending?: boolean
  cell(row: Row): Inside
}

/** The sort order of a table, such as `cost`, or `-cost` for the reverse. */
export interface Order {
  readonly by: string
  linkTo(by: string): string
}

/** Renders a table. On a narrow screen each row becomes a card labeled with the column titles. */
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
}): Rendered {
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
}): Rendered {
  const mark = order.by === sort ? ' ↓' : order.by === `-${sort}` ? ' ↑' : ''
  return (
    <a href={order.linkTo(order.by === sort ? `-${sort}` : sort)}>
      {title}
      <span aria-hidden="true">{mark}</span>
    </a>
  )
}

/** Links to the page of a row or list item by its name. */
export function NameLink({ href, name }: { href: string; name: string }): Rendered {
  return (
    <a class="name" href={href}>
      {name}
    </a>
  )
}

/** Links to a job by its name, or by the start of its id if it has none. */
export function JobLink({ job, name }: { job: string; name: string }): Rendered {
  return <NameLink href={linkTo(`jobs/${job}`)} name={jobName({ job, name })} />
}
