// The jobs of a user, newest first, or those of all, as far as the site shows them.

import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { JobsPage } from '../../../http/api/console.ts'
import type { JobSummary } from '../../../http/api/jobs.ts'
import { Command, Refusal, Table, type Column, type Order } from '../shared/components.tsx'
import { grouped, plain, plural } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { later } from '../shared/lazy-page.tsx'
import { useAnswer } from '../shared/live.ts'
import { linkTo, replacePlace, withQuery, type Place } from '../shared/route.ts'
import { download, signerNow, type Refused } from '../shared/session.ts'
import { listCommand, readWords } from './filter-syntax.ts'
import { useColumns } from './job-columns.tsx'

const FilterMenus = later('FilterMenus', () => import('./filter-menus.tsx'))
const ChosenOrders = later('ChosenOrders', () => import('./job-actions.tsx'))

const kinds = ['open', 'failed', 'done', 'cancelled'] as const
const pageSize = 40
/** The site's clock is known to the length of an answer. */
const clockGapMs = 1_000

export function Jobs({ query, seesOthers }: Pick<Place, 'query'> & { seesOthers: boolean }): Shown {
  const [kind, text] = [query.get('kind') ?? '', query.get('like') ?? '']
  const [skip, whose] = [Number(query.get('skip') ?? 0), query.get('whose') ?? '']
  const sort = query.get('sort') ?? ''
  const { asked, wrong } = readWords(text)
  const which = { kind, ...asked, whose, sort }
  const { page, error, renew } = useRows(
    withQuery('v1/view/jobs', { ...which, skip: skip || '', limit: pageSize }),
  )
  const { rows, newer = 0, counts } = page ?? {}
  const [columns, chooser] = useColumns(whose === 'all')
  const [hasMenus, showMenus] = useState(false)
  const link = (change: object): string =>
    linkTo('jobs', { kind, like: text, whose, sort, ...change })
  const write = (like: string): void => replacePlace(link({ like }))
  const all = counts ? kinds.reduce((sum, one) => sum + counts[one], 0) : 0
  const user = whose === 'all' ? '' : signerNow().user
  const command = wrong === '' ? listCommand({ kind, asked, user }) : undefined
  return (
    <>
      <h1>Jobs</h1>
      <div class="bar">
        <nav class="tabs" aria-label="which jobs">
          <a href={link({ kind: '' })} aria-current={kind === '' ? 'page' : undefined}>
            all<b>{counts && grouped(all)}</b>
          </a>
          {kinds.map((one) => (
            <a href={link({ kind: one })} aria-current={kind === one ? 'page' : undefined}>
              {one}
              <b class={one === 'failed' && counts?.failed ? 'failed' : ''}>
                {counts && grouped(counts[one])}
              </b>
            </a>
          ))}
        </nav>
        <label class="search wide">
          <span class="unseen">search by name or words</span>
          <input
            type="search"
            id="search"
            value={text}
            placeholder="name, or state:failed site:…"
            autocapitalize="off"
            autocomplete="off"
            spellcheck={false}
            onInput={(event: Event) => write((event.target as HTMLInputElement).value)}
            onKeyDown={toFirst}
          />
        </label>
        <button
          type="button"
          class="link"
          aria-expanded={hasMenus}
          onClick={() => showMenus(!hasMenus)}
        >
          filter
        </button>
        {seesOthers && (
          <a class="quiet" href={link({ whose: whose === 'all' ? '' : 'all' })}>
            {whose === 'all' ? 'only mine' : "everybody's"}
          </a>
        )}
      </div>
      {hasMenus && <FilterMenus text={text} whose={whose} write={write} />}
      {wrong !== '' && (
        <p class="refusal" role="status">
          {wrong}
        </p>
      )}
      {error ? (
        <Refusal error={error} />
      ) : (
        rows && (
          <div class="jobs" onFocusIn={keepFocus}>
            {rows.length > 0 ? (
              <Rows
                rows={withNames(rows)}
                columns={columns}
                order={{ by: sort || 'age', linkTo: (by: string) => link({ sort: by }) }}
              />
            ) : (
              <Nothing isFiltered={all > 0 || text !== ''} like={text} />
            )}
            <div class="news" role="status">
              {(newer > 0 || page?.isOld) && (
                <button type="button" class="newer" onClick={renew}>
                  {newer > 0
                    ? `${plural(newer, 'newer job')}: show ${newer === 1 ? 'it' : 'them'}`
                    : 'This list has changed: show it anew'}
                </button>
              )}
            </div>
          </div>
        )
      )}
      <div class="foot">
        {skip > 0 && <a href={link({ skip: Math.max(0, skip - pageSize) || '' })}>newer</a>}
        {page?.more && <a href={link({ skip: skip + pageSize })}>older</a>}
        {chooser}
        <button
          type="button"
          class="link"
          onClick={() => void download(`/${withQuery('v1/view/jobs/csv', which)}`, 'jobs.csv')}
        >
          save as CSV
        </button>
        {command !== undefined && <Command words={command} />}
      </div>
    </>
  )
}

/** What a job waits for is named as in this list, and not by a whole id. */
function withNames(rows: readonly JobSummary[]): readonly JobSummary[] {
  const names = new Map(rows.map(({ job, name }) => [job, name]))
  return rows.map((row) => ({
    ...row,
    note: (row.wait?.jobs ?? []).reduce(
      (note, id) =>
        note.replaceAll(id, () =>
          names.get(id) ? `${names.get(id)} (${id.slice(0, 4)})` : id.slice(0, 4),
        ),
      row.note,
    ),
  }))
}

/** From the search to what was found, without a mouse. */
function toFirst(event: KeyboardEvent): void {
  if (event.key === 'Enter') document.querySelector<HTMLElement>('main tbody a')?.focus()
}

/** The table, and the orders for those that are chosen in it. */
function Rows({
  rows,
  columns,
  order,
}: {
  rows: readonly JobSummary[]
  columns: readonly Column<JobSummary>[]
  order: Order
}): Shown {
  const [chosen, setChosen] = useState<readonly string[]>([])
  const own = rows.filter(({ isOthers }) => !isOthers)
  const meant = own.filter(({ job }) => chosen.includes(job))
  const choose = (job: string): void =>
    setChosen(chosen.includes(job) ? chosen.filter((one) => one !== job) : [...chosen, job])
  return (
    <>
      <Table
        label="jobs"
        rows={rows}
        columns={[choice(chosen, choose), ...columns]}
        order={order}
        keyOf={(job: JobSummary) => job.job}
      />
      {meant.length > 0 && (
        <div class="chosen">
          <span>{plural(meant.length, 'job')} chosen</span>
          {meant.length < own.length && (
            <button type="button" class="link" onClick={() => setChosen(own.map(({ job }) => job))}>
              choose all {own.length}
            </button>
          )}
          <button type="button" class="link" onClick={() => setChosen([])}>
            none
          </button>
          <ChosenOrders jobs={meant} />
        </div>
      )}
    </>
  )
}

function Nothing({ isFiltered, like }: { isFiltered: boolean; like: string }): Shown {
  const isId = /^[0-9a-f]{4,12}$/.test(like)
  return isFiltered ? (
    <p class="empty">
      No job is like that.
      {isId && (
        <>
          {' '}
          <a href={linkTo(`jobs/${like}`)}>Look for the id {like}</a>
        </>
      )}
    </p>
  ) : (
    <div class="empty">
      <p>
        You have no jobs here yet. <a href="#/submit">Hand one in</a>, here or on the command line:
      </p>
      <Command words="gridnode submit -- echo hello" />
    </div>
  )
}

function choice(chosen: readonly string[], choose: (job: string) => void): Column<JobSummary> {
  return {
    title: 'choose',
    plain: true,
    cell: ({ job, name, isOthers }) =>
      !isOthers && (
        <label>
          <input
            type="checkbox"
            checked={chosen.includes(job)}
            onChange={() => choose(job)}
            aria-label={`choose ${plain(name) || job.slice(0, 4)}`}
          />
        </label>
      ),
  }
}

interface Listed {
  readonly question: string
  /** Jobs that came later are in no row. */
  readonly until: number
  page: JobsPage | undefined
  /** The address of the link that had the focus. */
  focused?: string | null
}

/** Whoever comes back from a job finds the list as it was, and the job that he had opened. */
let left: Listed | undefined

function keepFocus({ target }: FocusEvent): void {
  if (left) left.focused = (target as Element).getAttribute('href')
}

/**
 * Rows change where they stand. Jobs that came later, or that would stand elsewhere by now, wait
 * until they are asked for.
 */
function useRows(question: string): {
  readonly page: JobsPage | undefined
  readonly error: Refused | undefined
  renew(): void
} {
  const [, again] = useState(0)
  const begin = (): Listed => ({ question, until: signerNow().at + clockGapMs, page: undefined })
  const now = useRef<Listed | undefined>(undefined)
  const isBack = !now.current && left?.question === question && history.state === left.until
  now.current ??= (isBack ? left : undefined) ?? begin()
  const last = useRef(now.current.page)
  if (now.current.question !== question) now.current = begin()
  const { current } = now
  const { value, error } = useAnswer<JobsPage>(`${question}&until=${current.until}`, 0, () => {
    const ids = current.page?.rows.map(({ job }) => job) ?? []
    return ids.length === 0 ? '' : `&shown=${ids.join()}`
  })
  if (value) last.current = current.page = value
  useLayoutEffect(() => {
    left = current
    if (history.state !== current.until) history.replaceState(current.until, '')
  }, [current])
  useLayoutEffect(() => {
    const links = isBack ? document.querySelectorAll<HTMLElement>('.jobs a') : []
    for (const link of links) {
      if (link.getAttribute('href') === current.focused) link.focus({ preventScroll: true })
    }
  }, [])
  const renew = (): void => {
    now.current = begin()
    again(now.current.until)
  }
  // What was shown stays until the next answer has come.
  return { page: last.current, error, renew }
}
