// Cards with the site's key metrics and their sparklines, and a summary of today's activity.

import { useState } from 'preact/hooks'
import type { OfferRow } from '../../../../protocol/api/jobs.ts'
import { formatPermille } from '../../../../protocol/base/units.ts'
import { Ago } from '../shared/components.tsx'
import { capitalized, grouped, hundredths, plain, plural } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Stat, Stats } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { withCurrent } from './market-rows.ts'
import { describeToday, secondsText } from './site-text.ts'
import { Spark } from './sparkline.tsx'

const pollIntervalMs = 60_000
const todayPollIntervalMs = 10_000
const shownMs = 43_200_000
const stepMs = 300_000

export function Tiles({ offer }: { offer: OfferRow | undefined }): Rendered {
  const [fromMs] = useState(Date.now() - shownMs)
  const { value: history } = useResponse('GET /v1/view/history', {
    query: { from: fromMs },
    everyMs: pollIntervalMs,
  })
  const { value: today } = useResponse('GET /v1/view/today', { everyMs: todayPollIntervalMs })
  const points = withCurrent(history?.points ?? [], offer, Date.now())
  const silentSince = today?.silentSinceEpochMs
  return (
    <>
      <Stats>
        {offer && (
          <Stat
            label="Cores busy"
            href={linkTo('site/history')}
            value={grouped(offer.coresTotal - offer.coresFree)}
            unit={`of ${grouped(offer.coresTotal)}`}
            note={`${plural(offer.tasksRunning, 'task')} running`}
          >
            <Spark
              stepMs={stepMs}
              points={points}
              title="cores busy"
              value={({ loadPermille }) => loadPermille}
              text={({ loadPermille }) => `${Math.round(loadPermille / 10)} %`}
            />
          </Stat>
        )}
        {today && (
          <Stat
            label="Pending tasks"
            href={linkTo('site/queue')}
            value={grouped(today.tasksWaiting)}
            note={
              today.waitsSinceEpochMs === undefined ? (
                'The queue is empty'
              ) : (
                <>
                  Oldest pending for <Ago at={today.waitsSinceEpochMs} />
                </>
              )
            }
          >
            <Spark
              stepMs={stepMs}
              points={today.points}
              title="pending tasks"
              value={({ tasksWaiting }) => tasksWaiting}
              text={({ tasksWaiting }) => grouped(tasksWaiting)}
            />
          </Stat>
        )}
        {offer && (
          <Stat
            label="Price per core-hour"
            href={linkTo('site/history')}
            value={hundredths(offer.askedCoreHour)}
            unit="cr"
            note={`Base price ${hundredths(offer.rateCoreHour)} cr × ${formatPermille(offer.factorPermille)}`}
          >
            <Spark
              stepMs={stepMs}
              points={points}
              title="price per core-hour"
              value={({ coreHour }) => Number(coreHour)}
              text={({ coreHour }) => `${hundredths(coreHour)} cr`}
            />
          </Stat>
        )}
        {today && offer && (
          <Stat
            label="Scheduler response"
            value={silentSince === undefined ? secondsText(today.schedulerSeconds) : 'None'}
            tone={silentSince === undefined ? undefined : 'bad'}
            note={
              silentSince === undefined ? (
                `${capitalized(plain(offer.scheduler))}, slowest recent query`
              ) : (
                <>
                  {plain(offer.scheduler)} has not responded for <Ago at={silentSince} />
                </>
              )
            }
          />
        )}
      </Stats>
      {today && (
        <Card>
          <b>Today</b> {describeToday(today)}
        </Card>
      )}
    </>
  )
}
