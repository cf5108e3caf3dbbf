// Tiles with the site's key metrics and their sparklines, and a summary of today's activity.

import { useState } from 'preact/hooks'
import { formatPermille } from '../../../../protocol/base/units.ts'
import type { HistoryResponse, TodayResponse } from '../../../http/api/console.ts'
import type { OfferRow } from '../../../http/api/jobs.ts'
import { Ago } from '../shared/components.tsx'
import { grouped, hundredths, plain, plural } from '../shared/format.ts'
import type { Inside, Shown } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { linkTo, withQuery } from '../shared/route.ts'
import { describeToday, secondsText } from './site-text.ts'
import { Spark } from './sparkline.tsx'

const pollIntervalMs = 60_000
const shownMs = 43_200_000
const stepMs = 300_000

export function Tiles({ offer }: { offer: OfferRow | undefined }): Shown {
  const [fromMs] = useState(Date.now() - shownMs)
  const { value: history } = useResponse<HistoryResponse>(
    withQuery('v1/view/history', { from: fromMs }),
    pollIntervalMs,
  )
  const { value: today } = useResponse<TodayResponse>('v1/view/today', pollIntervalMs)
  const points = history?.points ?? []
  const span = { fromMs, stepMs }
  const newest = points.at(-1)
  // Appends the current price, because the last sample may be minutes old.
  const prices =
    !offer || !newest
      ? points
      : [...points, { ...newest, epochMs: newest.epochMs + 1, coreHour: offer.askedCoreHour }]
  return (
    <>
      <dl class="tiles">
        {offer && (
          <Tile
            name="cores"
            link="site/history"
            metric={`${grouped(
              offer.coresTotal - offer.coresFree,
            )} of ${grouped(offer.coresTotal)} busy`}
            about={`${plural(offer.tasksRunning, 'task')} running`}
            picture={
              <Spark
                {...span}
                points={points}
                title="cores busy"
                value={({ loadPermille }: (typeof points)[number]) => loadPermille}
                text={({ loadPermille }: (typeof points)[number]) =>
                  `${Math.round(loadPermille / 10)} %`
                }
              />
            }
          />
        )}
        {today && (
          <Tile
            name="queue"
            link="site/queue"
            metric={today.tasksWaiting === 0 ? 'empty' : plural(today.tasksWaiting, 'task')}
            about={
              today.waitsSinceEpochMs === undefined ? (
                'no pending tasks'
              ) : (
                <>
                  oldest pending for <Ago at={today.waitsSinceEpochMs} />
                </>
              )
            }
            picture={
              <Spark
                {...span}
                points={today.points}
                title="pending tasks"
                value={({ tasksWaiting }: (typeof today.points)[number]) => tasksWaiting}
                text={({ tasksWaiting }: (typeof today.points)[number]) => grouped(tasksWaiting)}
              />
            }
          />
        )}
        {offer && (
          <Tile
            name="price per core-hour"
            link="site/history"
            metric={`${hundredths(offer.askedCoreHour)} cr`}
            about={`${hundredths(offer.rateCoreHour)} × ${formatPermille(offer.factorPermille)}`}
            picture={
              <Spark
                {...span}
                points={prices}
                title="price per core-hour"
                value={({ coreHour }: (typeof points)[number]) => Number(coreHour)}
                text={({ coreHour }: (typeof points)[number]) => `${hundredths(coreHour)} cr`}
              />
            }
          />
        )}
        {today && offer && (
          <Tile
            name="scheduler"
            metric={plain(offer.scheduler)}
            about={
              today.silentSinceEpochMs === undefined ? (
                `responds within ${secondsText(today.schedulerSeconds)}`
              ) : (
                <span class="failed">
                  not responding for <Ago at={today.silentSinceEpochMs} />
                </span>
              )
            }
          />
        )}
      </dl>
      {today && (
        <p class="today">
          <b>Today</b> {describeToday(today)}
        </p>
      )}
    </>
  )
}

function Tile({
  name,
  metric,
  about,
  picture,
  link,
}: {
  name: string
  metric: string
  about: Inside
  picture?: Inside
  link?: string
}): Shown {
  return (
    <div>
      <dt>{link === undefined ? name : <a href={linkTo(link)}>{name}</a>}</dt>
      <dd>
        <b>{metric}</b>
        <span class="note">{about}</span>
        {picture}
      </dd>
    </div>
  )
}
