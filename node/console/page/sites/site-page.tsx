// The Site page for administrators: health findings, suggested fixes, key metrics and connections.

import type { Finding, HealthCheck, HealthResponse } from '../../../../protocol/api/health.ts'
import { Ago, Command, CommandFooter } from '../shared/components.tsx'
import { LinkButton } from '../shared/controls.tsx'
import { capitalized, clockText, fullDate, message, plural, sentence } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { Card } from '../shared/layout.tsx'
import { useResponse } from '../shared/live.ts'
import { linkTo } from '../shared/route.ts'
import { Badge, Banner, Pending } from '../shared/status.tsx'
import { FailoverCard, NetworkCard, PeerRoutes } from './connections.tsx'
import { SiteHeader } from './site-actions.tsx'
import { healthHeadline } from './site-text.ts'
import { Tiles } from './site-tiles.tsx'

const pollIntervalMs = 10_000

export function Site(): Rendered {
  const { value: health, error } = useResponse('GET /v1/health', { everyMs: pollIntervalMs })
  const { value: info } = useResponse('GET /v1/info', { everyMs: pollIntervalMs })
  const { value: offers } = useResponse('GET /v1/offers', { everyMs: pollIntervalMs })
  const { value: peers } = useResponse('GET /v1/peers', { everyMs: pollIntervalMs })
  if (!health) return <Pending title="This site" error={error} />
  return (
    <>
      <SiteHeader
        title={health.site}
        subtitle={
          info && (
            <>
              gridnode {info.version}, uptime <Ago at={info.startedEpochMs} />
            </>
          )
        }
        isDrained={health.findings.some(({ todo: how }) => how === 'gridnode admin undrain')}
      />
      <Headline
        health={health}
        down={peers?.filter(({ state, closed }) => state === 'down' && !closed).length ?? 0}
      />
      {health.findings.length > 0 && (
        <Card title="Findings" flush>
          <ul class="findings">
            {health.findings.map((finding) => (
              <FindingOf key={finding.check} finding={finding} />
            ))}
          </ul>
        </Card>
      )}
      <Tiles offer={offers?.find((row) => row.own)} />
      {peers && <PeerRoutes peers={peers} />}
      <div class="grid">
        {health.network && (
          <NetworkCard network={health.network} relayedBytes={info?.counters['relayBytes']} />
        )}
        <FailoverCard failover={health.failover} />
      </div>
      <CommandFooter line="gridnode health" />
    </>
  )
}

/** @param down the number of disconnected peers, which become a finding only after some minutes */
function Headline({ health, down }: { health: HealthResponse; down: number }): Rendered {
  const { tone, title } = healthHeadline(health)
  const { holding } = health
  return (
    <div class="health">
      <Banner large tone={tone} title={<span role="status">{title}</span>}>
        {down > 0 && `${plural(down, 'peer is', 'peers are')} not connected.`}
        {holding && (
          <details>
            <summary>{plural(holding.length, 'check')} passed</summary>
            <p>{holding.map((check) => check.replace('_', ' ')).join(', ')}</p>
          </details>
        )}
      </Banner>
    </div>
  )
}

const severityTones = { critical: 'bad', warning: 'warn', info: 'neutral' } as const

/** The page with details or actions for each check. */
const pageOf: Partial<Record<HealthCheck, readonly [link: string, label: string]>> = {
  credit_received: ['accounts', 'view accounts'],
  credit_given: ['accounts', 'view accounts'],
  claims: ['accounts', 'respond'],
  peer: ['federation', 'view federation'],
  unreachable: ['federation', 'view federation'],
  peer_down: ['federation', 'view federation'],
  overdue: ['accounts', 'view accounts'],
  alone: ['federation', 'view federation'],
  evidence: ['ledger/evidence', 'view evidence'],
  evidence_own: ['ledger/evidence', 'view evidence'],
}

function FindingOf({ finding }: { finding: Finding }): Rendered {
  const { check, severity, text, todo, sinceEpochMs } = finding
  // Some findings about a peer are really a claim that awaits a response.
  const page = pageOf[todo === 'gridnode billing ledger open' ? 'claims' : check]
  const isCommand = /^gridnode [a-z]/.test(todo)
  return (
    <li>
      <Badge tone={severityTones[severity]}>{capitalized(severity)}</Badge>
      <div>
        <p>
          {message(text)}{' '}
          {sinceEpochMs !== undefined && (
            <time
              class="whole"
              dateTime={new Date(sinceEpochMs).toISOString()}
              title={fullDate(sinceEpochMs)}
            >
              since {clockText(sinceEpochMs)}
            </time>
          )}
        </p>
        {isCommand ? <Command line={sentence(todo)} /> : <span class="note">{message(todo)}</span>}
      </div>
      {page && (
        <LinkButton small href={linkTo(page[0])}>
          {capitalized(page[1])}
        </LinkButton>
      )}
    </li>
  )
}
