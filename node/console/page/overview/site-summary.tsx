// The administrator's part of the Overview page: health, load, guests and peers.

import { useState } from 'preact/hooks'
import type { HealthResponse } from '../../../../protocol/api/health.ts'
import type { OfferRow } from '../../../../protocol/api/jobs.ts'
import { dayMs } from '../../../../protocol/base/units.ts'
import { Ago } from '../shared/components.tsx'
import { LinkButton } from '../shared/controls.tsx'
import { grouped, hundredths, message } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card, Stat, Stats } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { Banner, Pending, Progress } from '../shared/status.tsx'
import { LoadChart } from '../sites/history-page.tsx'
import { withCurrent } from '../sites/market-rows.ts'
import { healthTitle } from '../sites/site-text.ts'

const pollIntervalMs = 30_000
const load = { days: 2, pollIntervalMs: 300_000 }
const problemsShown = 3

export function SiteSummary(): Rendered {
  const { value: health, error } = useResponse('GET /v1/health', { everyMs: pollIntervalMs })
  const { value: offers } = useResponse('GET /v1/offers', { everyMs: pollIntervalMs })
  const { value: today } = useResponse('GET /v1/view/today', { everyMs: pollIntervalMs })
  const { value: hosted } = useResponse('GET /v1/view/guests', { everyMs: pollIntervalMs })
  if (!health) return <Pending error={error} />
  const own = offers?.find((offer) => offer.own)
  const busy = own ? own.coresTotal - own.coresFree : 0
  const { peersUp, peersKnown } = health
  return (
    <>
      <Health health={health} />
      <Stats>
        <Stat
          label="Cores busy"
          value={own ? grouped(busy) : '–'}
          unit={own && `of ${grouped(own.coresTotal)}`}
          href={linkTo('site/history')}
        >
          {own && <Progress label="Cores busy" value={busy} max={own.coresTotal} />}
        </Stat>
        <Stat
          label="Used by guests"
          value={hosted ? grouped(hosted.guestCores) : '–'}
          unit={hosted?.guestCores === 1 ? 'core' : 'cores'}
          note="Jobs of other sites"
          href={linkTo('guests')}
        />
        <Stat
          label="Queue"
          value={today ? grouped(today.tasksWaiting) : '–'}
          unit={today?.tasksWaiting === 1 ? 'task' : 'tasks'}
          note={
            today?.waitsSinceEpochMs === undefined ? (
              'Not yet placed'
            ) : (
              <>
                Oldest: <Ago at={today.waitsSinceEpochMs} />
              </>
            )
          }
          href={linkTo('site/queue')}
        />
        <Stat
          label="Peers online"
          value={grouped(peersUp)}
          unit={`of ${grouped(peersKnown)}`}
          href={linkTo('federation')}
        >
          <Progress label="Peers online" tone="good" value={peersUp} max={peersKnown} />
        </Stat>
        <Stat
          label="Earned today"
          value={today ? hundredths(today.earned) : '–'}
          unit="cr"
          note={today && `${hundredths(today.spent)} cr spent`}
          href={linkTo('accounts')}
        />
      </Stats>
      {own && own.coresTotal > 0 && <Load offer={own} />}
    </>
  )
}

function Load({ offer }: { offer: OfferRow }): Rendered {
  const [fromMs] = useState(Date.now() - load.days * dayMs)
  const { value: history, error } = useResponse('GET /v1/view/history', {
    query: { from: fromMs },
    everyMs: load.pollIntervalMs,
  })
  const points = withCurrent(history?.points ?? [], offer, Date.now())
  return (
    <Card
      title="Load"
      subtitle="Cores busy in the last two days"
      actions={<a href={linkTo('site/history')}>Prices and other sites</a>}
    >
      {!history && error?.code !== 'not_found' ? (
        <Pending error={error} />
      ) : history && points.length > 1 ? (
        <LoadChart
          sites={[{ site: offer.site, points }]}
          stepSeconds={history.stepSeconds}
          days={load.days}
        />
      ) : (
        <p class="note">No data yet. The load is recorded every five minutes.</p>
      )}
    </Card>
  )
}

function Health({ health: { state, findings } }: { health: HealthResponse }): Rendered {
  const problems = findings.filter(({ severity }) => severity !== 'info')
  const title = healthTitle({ state, findings })
  return (
    <Banner
      tone={state === 'critical' ? 'bad' : title ? 'warn' : 'good'}
      title={title || 'This site is healthy'}
      role="status"
      actions={
        <>
          {findings.some(({ check }) => check === 'motions') && (
            <LinkButton small href={linkTo('federation/governance')}>
              View motions
            </LinkButton>
          )}
          {findings.some(({ check }) => check === 'unapproved_members') && (
            <LinkButton small href={linkTo('federation/members')}>
              Review new members
            </LinkButton>
          )}
          <LinkButton small href={linkTo('site')}>
            View health
          </LinkButton>
        </>
      }
    >
      {problems.slice(0, problemsShown).map(({ check, text }) => (
        <p key={check}>{message(text)}</p>
      ))}
    </Banner>
  )
}
