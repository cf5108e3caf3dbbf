// The job list, newest first: the user's jobs, or all jobs that the site allows the user to see.

import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { JobsPage } from '../../../../protocol/api/console.ts'
import type { JobSummary } from '../../../../protocol/api/jobs.ts'
import type { QueryOf } from '../../../../protocol/api/route-request.ts'
import { jobLabel } from '../../../../protocol/api/shown-state.ts'
import { jobWordPattern } from '../../../../protocol/base/decimal-id.ts'
import { Command, Table, type Column, type Order } from '../shared/components.tsx'
import { Button, CsvButton, LinkButton } from '../shared/controls.tsx'
import { briefId, grouped, jobName, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { PageHeader, Tabs } from '../shared/layout.tsx'
import { later } from '../shared/lazy-page.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo, replaceRoute, type PageRoute } from '../shared/route.ts'
import { currentSigner, download, downloadOf, type Refused } from '../shared/session.ts'
import { Empty, Pending } from '../shared/status.tsx'
import { listCommand, parseFilter } from './filter-syntax.ts'
import { useColumns } from './job-columns.tsx'

const FilterMenus = later('FilterMenus', () => import('./filter-menus.tsx'))
const SelectedJobActions = later('SelectedJobActions', () => import('./job-actions.tsx'))

const kinds = ['open', 'failed', 'done', 'cancelled'] as const
const kindTitles = { open: 'Active', failed: 'Failed', done: 'Done', cancelled: 'Cancelled' }
/** Keeps the page below 1,500 DOM elements. */
const pageSize = 36
/** Margin for the site's clock, which is known only to within one round trip. */
const clockGapMs = 1_000

export function Jobs({
  query,
  seesOthers,
}: Pick<PageRoute, 'query'> & { seesOthers: boolean }): Rendered {
  const [kind, text] = [query.get('kind') ?? '', query.get('like') ?? '']
  const [skip, whose] = [Number(query.get('skip') ?? 0), query.get('whose') ?? '']
  const sort = query.get('sort') ?? ''
  const { params, error: wrong } = parseFilter(text)
  const which = { kind, ...params, whose, sort }
  const { page, error, renew } = useRows({ ...which, skip: skip || undefined, limit: pageSize })
  const { rows, newer = 0, counts } = page ?? {}
  const [columns, chooser] = useColumns(whose === 'all')
  const [hasMenus, showMenus] = useState(false)
  const link = (change: object): string =>
    linkTo('jobs', { kind, like: text, whose, sort, ...change })
  const write = (like: string): void => replaceRoute(link({ like }))
  const all = counts ? kinds.reduce((sum, one) => sum + counts[one], 0) : 0
  const user = whose === 'all' ? '' : currentSigner().user
  const command = wrong === '' ? listCommand({ kind, asked: params, user }) : undefined
  return (
    <>
      <PageHeader title={whose === 'all' ? 'Jobs of all users' : 'Jobs'}>
        {seesOthers && (
          <LinkButton href={link({ whose: whose === 'all' ? '' : 'all' })}>
            {whose === 'all' ? 'My jobs' : 'All users'}
          </LinkButton>
        )}
        <LinkButton kind="primary" icon="plus" href="#/submit">
          Submit job
        </LinkButton>
      </PageHeader>
      <div class="bar job-filters">
        <Tabs
          label="job states"
          tabs={(['', ...kinds] as const).map((one) => ({
            href: link({ kind: one }),
            title: one === '' ? 'All' : kindTitles[one],
            isCurrent: kind === one,
            count: counts && grouped(one === '' ? all : counts[one]),
          }))}
        />
        <label class="search wide">
          <span class="unseen">search by name or filter</span>
          <input
            type="search"
            id="search"
            value={text}
            placeholder="Name, or state:failed site:…"
            autocapitalize="off"
            autocomplete="off"
            spellcheck={false}
            onInput={(event) => write(event.currentTarget.value)}
            onKeyDown={toFirst}
          />
        </label>
        <Button aria-expanded={hasMenus} onClick={() => showMenus(!hasMenus)}>
          Filter
        </Button>
      </div>
      {hasMenus && <FilterMenus text={text} whose={whose} write={write} />}
      {wrong !== '' && (
        <p class="refusal" role="status">
          {wrong}
        </p>
      )}
      {error || !rows ? (
        <Pending error={error} />
      ) : (
        <div class="jobs" onFocusIn={keepFocus}>
          {rows.length > 0 ? (
            <Rows
              rows={withNames(rows)}
              columns={columns}
              order={{ by: sort || 'age', linkTo: (by: string) => link({ sort: by }) }}
            />
          ) : (
            <EmptyList
              isFiltered={all > 0 || text !== ''}
              like={text}
              unfiltered={link({ kind: '', like: '' })}
            />
          )}
          {page?.unsearched !== undefined && (
            <p class="note">
              {plural(page.unsearched, 'older job')} not searched or sorted. The CSV file includes
              all jobs.
            </p>
          )}
          <div class="news" role="status">
            {(newer > 0 || page?.isOld) && (
              <button type="button" class="newer" onClick={renew}>
                {newer > 0
                  ? `Show ${plural(newer, 'newer job')}`
                  : 'This list has changed: refresh'}
              </button>
            )}
          </div>
        </div>
      )}
      <div class="foot">
        {skip > 0 && (
          <LinkButton small href={link({ skip: Math.max(0, skip - pageSize) || '' })}>
            Previous
          </LinkButton>
        )}
        {page?.more && (
          <LinkButton small href={link({ skip: skip + pageSize })}>
            Next
          </LinkButton>
        )}
        {rows && rows.length > 0 && (
          <>
            <CsvButton
              small
              onClick={() =>
                void download(downloadOf('GET /v1/view/jobs/csv', { query: which }), 'jobs.csv')
              }
            />
            {chooser}
          </>
        )}
        {command !== undefined && <Command line={command} />}
      </div>
    </>
  )
}

/** Adds the job names from this list to the IDs in dependency notes, and shortens long IDs. */
function withNames(rows: readonly JobSummary[]): readonly JobSummary[] {
  const listed = new Map(rows.map((row) => [row.job, row]))
  return rows.map((row) => ({
    ...row,
    note: (row.wait?.jobs ?? []).reduce((note, job) => {
      const parent = listed.get(job) ?? { job, name: '' }
      return note.replaceAll(new RegExp(`(?<=job |:)${jobLabel(parent)}\\b`, 'g'), () =>
        parent.name ? `${parent.name} (${briefId(parent)})` : briefId(parent),
      )
    }, row.note),
  }))
}

/** Moves the focus from the search field to the first result on Enter. */
function toFirst(event: KeyboardEvent): void {
  if (event.key === 'Enter') document.querySelector<HTMLElement>('main tbody a')?.focus()
}

/** Shows the table and the actions for the selected jobs. */
function Rows({
  rows,
  columns,
  order,
}: {
  rows: readonly JobSummary[]
  columns: readonly Column<JobSummary>[]
  order: Order
}): Rendered {
  const [chosen, setChosen] = useState<readonly string[]>([])
  const own = rows.filter(({ isOthers }) => !isOthers)
  const selected = own.filter(({ job }) => chosen.includes(job))
  const choose = (job: string): void =>
    setChosen(chosen.includes(job) ? chosen.filter((one) => one !== job) : [...chosen, job])
  return (
    <>
      <Table
        label="jobs"
        rows={rows}
        columns={[selectionColumn(chosen, choose), ...columns]}
        order={order}
        keyOf={(job) => job.job}
      />
      {selected.length > 0 && (
        <div class="chosen">
          <span>{plural(selected.length, 'job')} selected</span>
          {selected.length < own.length && (
            <button type="button" class="link" onClick={() => setChosen(own.map(({ job }) => job))}>
              Select all {own.length}
            </button>
          )}
          <button type="button" class="link" onClick={() => setChosen([])}>
            Clear
          </button>
          <SelectedJobActions jobs={selected} />
        </div>
      )}
    </>
  )
}

function EmptyList({
  isFiltered,
  like,
  unfiltered,
}: {
  isFiltered: boolean
  like: string
  unfiltered: string
}): Rendered {
  const isId = jobWordPattern.test(like)
  const actions = (
    <>
      {isId && <LinkButton href={linkTo(`jobs/${like}`)}>Search for job ID {like}</LinkButton>}
      <LinkButton href={unfiltered}>Clear filters</LinkButton>
    </>
  )
  return isFiltered ? (
    <Empty title="No matching jobs" icon="search" action={actions} />
  ) : (
    <Empty
      title="You have no jobs here yet"
      action={<LinkButton href="#/submit">Submit your first job</LinkButton>}
    >
      Upload a script with its data, or start from a template. Its progress and results appear here.
    </Empty>
  )
}

function selectionColumn(
  chosen: readonly string[],
  choose: (job: string) => void,
): Column<JobSummary> {
  return {
    title: 'select',
    plain: true,
    cell: ({ job, name, isOthers }) =>
      !isOthers && (
        <label>
          <input
            type="checkbox"
            checked={chosen.includes(job)}
            onChange={() => choose(job)}
            aria-label={`select ${jobName({ job, name })}`}
          />
        </label>
      ),
  }
}

interface Listed {
  /** Identifies the query. */
  readonly key: string
  /** Jobs submitted after this time are not listed. */
  readonly until: number
  page: JobsPage | undefined
  /** URL of the link that had the focus. */
  focused?: string | null
}

/** Restores the list and the focused link when the user navigates back from a job. */
let lastListed: Listed | undefined

function keepFocus({ target }: FocusEvent): void {
  if (lastListed) lastListed.focused = (target as Element).getAttribute('href')
}

/**
 * Loads the rows and updates them in place. New jobs and changes in sort order appear only when the
 * user refreshes.
 */
function useRows(query: QueryOf<'GET /v1/view/jobs'>): {
  readonly page: JobsPage | undefined
  readonly error: Refused | undefined
  renew(): void
} {
  const [, again] = useState(0)
  const key = JSON.stringify(query)
  const begin = (): Listed => ({
    key,
    until: currentSigner().at + clockGapMs,
    page: undefined,
  })
  const now = useRef<Listed | undefined>(undefined)
  const isBack = !now.current && lastListed?.key === key && history.state === lastListed.until
  now.current ??= (isBack ? lastListed : undefined) ?? begin()
  const last = useRef(now.current.page)
  if (now.current.key !== key) now.current = begin()
  const { current } = now
  const { value, error } = useResponse('GET /v1/view/jobs', {
    query: { ...query, until: current.until },
    moreQuery() {
      const shown = current.page?.rows.map(({ job }) => job) ?? []
      return shown.length === 0 ? {} : { shown }
    },
  })
  if (value) last.current = current.page = value
  useLayoutEffect(() => {
    lastListed = current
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
  // The previous page stays visible until the next response arrives.
  return { page: last.current, error, renew }
}
