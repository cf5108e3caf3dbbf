// What was done for the whole site, when and by whom.

import { useState } from 'preact/hooks'
import type { ActRow, ActsPage } from '../../../http/api/console.ts'
import { Command, Refusal, Table, type Column } from '../shared/components.tsx'
import { plain, wholeDate } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { useAnswer } from '../shared/live.ts'
import { linkTo, withQuery, type PageProps } from '../shared/route.ts'
import { saveCsv } from '../shared/save.ts'
import { ask, Refused } from '../shared/session.ts'
import { actsCsv } from './site-files.ts'

const limit = 100
const lookEachMs = 10_000

export function Acts({ place: { query } }: PageProps): Shown {
  const skip = Number(query.get('skip') ?? 0)
  const sort = query.get('sort') ?? ''
  const { value, error } = useAnswer<ActsPage>(
    withQuery('v1/acts', { sort, skip: skip || '', limit }),
    lookEachMs,
  )
  const from = (at: number): string => linkTo('acts', { sort, skip: Math.max(0, at) || '' })
  const [before, after] =
    sort === '' || sort === 'when' ? ['newer', 'older'] : ['those before', 'the next ones']
  return (
    <>
      <h1>Acts</h1>
      <p class="note">What was done for the whole site. It is kept for 400 days.</p>
      {error && <Refusal error={error} />}
      {value &&
        (value.rows.length === 0 ? (
          <p class="empty">
            Nothing was done yet for the whole site. What its administrator changes, says on the
            ledger or orders for the jobs of others will stand here.
          </p>
        ) : (
          <Table
            label="acts"
            columns={columns}
            rows={value.rows}
            order={{ by: sort || 'when', linkTo: (by: string) => linkTo('acts', { sort: by }) }}
            keyOf={({ epochMs, what }: ActRow) => `${epochMs} ${what}`}
          />
        ))}
      {value && (
        <p class="parts">
          {skip > 0 && <a href={from(skip - limit)}>{before}</a>}
          {value.more && <a href={from(skip + limit)}>{after}</a>}
          {value.rows.length > 0 && <SaveAll sort={sort} />}
        </p>
      )}
      <div class="foot">
        <a href={linkTo('site')}>the site</a>
        <Command words="gridnode acts" />
      </div>
    </>
  )
}

const columns: readonly Column<ActRow>[] = [
  {
    title: 'when, by your clock',
    sort: 'when',
    isDescending: true,
    cell: ({ epochMs }) => wholeDate(epochMs),
  },
  {
    title: 'who',
    sort: 'who',
    cell: ({ who }) => (who === 'somebody' ? 'name not given (admin socket)' : plain(who)),
  },
  {
    title: 'what',
    sort: 'what',
    wide: true,
    cell: ({ what }) => <code>gridnode {plain(what)}</code>,
  },
  {
    title: 'on the ledger',
    cell: ({ entry }) =>
      entry === undefined ? '' : <a href={linkTo(`ledger/${entry}`)}>entry {entry}</a>,
  },
]

const limitOfFile = 1_000

/** All that is kept, and not only what is shown. */
function SaveAll({ sort }: { sort: string }): Shown {
  const [error, setError] = useState<Refused>()
  const save = async (): Promise<void> => {
    const rows: ActRow[] = []
    for (let more = true; more;) {
      const page = await ask<ActsPage>(
        withQuery('v1/acts', { sort, skip: rows.length || '', limit: limitOfFile }),
      )
      rows.push(...page.rows)
      more = page.more
    }
    saveCsv(actsCsv(rows), 'acts.csv')
  }
  return (
    <>
      <button
        type="button"
        class="link"
        onClick={() =>
          void save().catch((cause: unknown) =>
            setError(
              cause instanceof Refused ? cause : new Refused('away', 'The site does not answer.'),
            ),
          )
        }
      >
        save as CSV
      </button>
      {error && (
        <span class="refusal" role="alert">
          {error.message}
        </span>
      )}
    </>
  )
}
