// Local API endpoints for the site itself: status, peers, guest jobs and administration.

import type { DaemonInfo } from '../../../protocol/api/jobs.ts'
import { clip } from '../../../protocol/base/clip.ts'
import { parseSiteName, type SiteName } from '../../../protocol/base/ids.ts'
import { isoTime } from '../../../protocol/base/months.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import {
  integer,
  list,
  optional as optionalField,
  record,
  text,
} from '../../../protocol/base/shape.ts'
import { remainingPeers } from '../../../protocol/machine/ledger/credit-limits.ts'
import { alarmText } from '../../../protocol/machine/links/quarantine.ts'
import type { CapacityRecord } from '../../../protocol/machine/model/capacity-records.ts'
import { compileRequirement } from '../../../protocol/rules/jobs/requirements.ts'
import { ledgerHead } from '../../../protocol/rules/ledger/tables.ts'
import {
  isBuyerOnly,
  offerAttributes,
  priceAttributes,
} from '../../../protocol/rules/market/offer.ts'
import { smallTask } from '../../../protocol/rules/market/prices.ts'
import { searchHistory } from '../../host/accounts/history.ts'
import { viewerOf } from '../../http/caller.ts'
import { wholeFile } from '../../http/endpoint.ts'
import { operations } from '../../http/openapi/operations.ts'
import { count, json, noParams, oneOf, optional, query, stringParam } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { refusalOf } from '../../loop/refusals.ts'
import { get, sorted, viewOf } from '../../loop/tables.ts'
import { namesShownMax } from '../../monitoring/names/name-check.ts'
import { backUp } from '../../site/backup.ts'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import { manualDrain, refusedWork } from '../../views/site/admission-status.ts'
import { bidsResponse } from '../../views/site/bids-view.ts'
import {
  guestNamed,
  guestsResponse,
  hostedJobs,
  recentLosses,
} from '../../views/site/guests-view.ts'
import { pricesResponse } from '../../views/site/prices-view.ts'
import { reliabilityRows } from '../../views/site/reliability.ts'
import { routeFields } from '../../views/site/routes.ts'
import { offerRow, peerRows } from '../../views/site/site-view.ts'
import { adminLogPage, adminLogSorts } from '../admin-log.ts'
import { endpoint, ofAllJobs } from './endpoint.ts'

/** Maximum number of site names listed in an error message. */
const listedNamesMax = 20

export const siteEndpoints = [
  endpoint(
    'GET /v1/info',
    { socket: 'user', browser: 'login', remote: 'read' },
    noParams,
    async (node, _, caller) => {
      const { tables, self, info, logins } = node
      const held = get(tables, 'quarantine', 'own')
      const whole = wholeNodeOf(get(tables, 'capacity', 'own'))
      const drained = manualDrain(tables) ?? refusedWork(tables, clock.now())
      return ok({
        ...info(),
        spoolBytesMax: node.chunks.usage().bytesMax,
        federationName: ledgerHead(viewOf(tables))?.federationName ?? '',
        peersUp: tables.get('links')?.size ?? 0,
        peersKnown: remainingPeers(viewOf(tables), self.site).length,
        ...(whole && { node: whole }),
        ...((viewerOf(caller) ?? logins).others === 'all' && { showsAllJobs: true }),
        ...(self.notifiesOwners === true && { tellsOwners: true }),
        ...(held && { quarantine: alarmText(held.peer, held.detail) }),
        ...(drained && { drained }),
      })
    },
  ),

  /** Checks the site and suggests fixes. */
  endpoint(
    'GET /v1/health',
    { socket: 'user', browser: 'admin', remote: 'admin' },
    noParams,
    async ({ health }) => ok(await health.check()),
  ),

  /** Returns metrics in the Prometheus text format. */
  endpoint(
    'GET /v1/metrics',
    { socket: 'user', browser: 'none', remote: 'admin' },
    noParams,
    async ({ metrics }) => ok(wholeFile(Buffer.from((await metrics.text('')).text))),
  ),

  /** Lists the offers of all sites, or of those that satisfy `where`. */
  endpoint(
    'GET /v1/offers',
    { socket: 'user', browser: 'login', remote: 'read', stable: operations.listOffers },
    query({ where: stringParam }),
    async ({ tables, self }, { where }) => {
      const compiled = where === undefined ? undefined : compileRequirement(where)
      if (compiled && !compiled.ok) {
        const { position, detail } = compiled.refusal
        return refused('bad_expression', `at character ${position}: ${detail}`)
      }
      const now = clock.now()
      return ok(
        sorted(tables, 'offers').flatMap(([, stored]) => {
          if (isBuyerOnly(stored.offer)) return []
          const priced = priceAttributes(
            stored.offer,
            { ...smallTask, home: self.site },
            now,
            self.people?.ownWorkPermille,
          )
          const attributes = { ...offerAttributes(stored.offer), ...priced }
          const met = compiled?.ok ? compiled.value(attributes) : ok(true)
          return met.ok && met.value ? [offerRow(tables, self, stored, now)] : []
        }),
      )
    },
  ),

  /** Defaults to this site. */
  endpoint(
    'GET /v1/prices',
    { socket: 'user', browser: 'login', remote: 'read', stable: operations.getPrices },
    query({ site: stringParam }),
    async ({ tables, self }, { site = self.site }) => {
      if (isBuyerOnly(site === self.site ? self : viewOf(tables).get('offers', site)?.offer)) {
        return refused(
          'not_found',
          `${site} has no scheduler and no prices; gridnode sites lists the sites that run jobs`,
        )
      }
      const response = pricesResponse(tables, self.site, site, clock.now())
      if (response) return ok(response)
      if (site === self.site) {
        return refused(
          'not_found',
          'this site currently publishes no offer; run gridnode health for the reason',
        )
      }
      const known = sorted(tables, 'offers')
        .filter(([, { offer }]) => !isBuyerOnly(offer))
        .slice(0, listedNamesMax)
        .map(([name]) => name)
      return refused(
        'not_found',
        `no offer from '${clip(site, 64)}'; sites with offers: ${known.join(', ') || 'none'}`,
      )
    },
  ),

  /** Reports the reliability of every other site with an offer, computed from the local ledger. */
  endpoint(
    'GET /v1/view/promises',
    { socket: 'user', browser: 'login', remote: 'read' },
    noParams,
    async ({ tables, self }) =>
      ok(reliabilityRows({ view: viewOf(tables), self, now: clock.now() })),
  ),

  endpoint(
    'GET /v1/peers',
    { socket: 'user', browser: 'auditor', remote: 'user' },
    noParams,
    async ({ tables, self, network }) =>
      ok(
        peerRows(tables, self, clock.now(), (site) => network.clockAheadMs(site)).map((row) => {
          const version = network.versionOf(row.site as SiteName)
          const transfers = network.transfersWith(row.site as SiteName)
          const routes = routeFields({ tables, self, now: clock.now() }, row, network)
          return { ...row, ...(version !== undefined && { version }), ...transfers, ...routes }
        }),
      ),
  ),

  /** Returns the admin log. Requires an administrator, on the socket or in a browser. */
  endpoint(
    'GET /v1/acts',
    { socket: 'admin', browser: 'admin', remote: 'admin' },
    query({
      sort: oneOf(adminLogSorts, 'when'),
      skip: count({ min: 0, max: Number.MAX_SAFE_INTEGER, otherwise: 0 }),
      limit: count({ min: 1, max: 1_000, otherwise: 100 }),
    }),
    async ({ tables }, params) => ok(adminLogPage(tables, params)),
  ),

  /** Sends a test mail through `notify.mail`, under the daemon's account and restrictions. */
  endpoint(
    'POST /v1/mail/test',
    {
      socket: 'admin',
      browser: 'none',
      remote: 'admin',
      log: ({ to }) => ['health', '--test-mail', to],
    },
    json(record({ to: text({ bytesMax: 254 }) })),
    async ({ sendTestMail }, { to }) =>
      sendTestMail(to).then(
        () => ok({ to }),
        (error) => refused('conflict', messageOf(error)),
      ),
  ),

  /** Reloads the config. */
  endpoint(
    'POST /v1/reload',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: () => ['reload'],
    },
    json(record({})),
    async ({ reload, users, logins, health }) => {
      const done = reload()
      if (!done.ok) return refused('malformed', done.refusal.detail)
      await Promise.all([logins.endLapsed(), users.recheckMembers()])
      const unknown = (await health.names.current()).slice(0, namesShownMax)
      return ok({ ...done.value, ...(unknown.length > 0 && { unknown }) })
    },
  ),

  /** Copies the site, except for the root key, to a new directory on the daemon's machine. */
  endpoint(
    'POST /v1/backup',
    {
      socket: 'admin',
      browser: 'none',
      remote: 'local',
      log: ({ directory }) => ['backup', directory],
    },
    json(record({ directory: text({ bytesMax: 4_096, pattern: /^\// }) })),
    async (node, params) => {
      const { directory, store } = node
      try {
        // [ISOLATE-1] A task that is already running could read the keys.
        if (node.showsToTasks(params.directory)) {
          const why = `jobs can read ${params.directory}, and a backup contains the site's keys`
          return refused('conflict', `${why}; choose another directory, such as one in /backup`)
        }
        const records = await backUp({ directory, store, target: params.directory })
        return ok({ ...params, records })
      } catch (error) {
        return refused('conflict', messageOf(error))
      }
    },
  ),

  /** Checks and repairs the database. `from` has exports or backups on the daemon's machine. */
  endpoint(
    'POST /v1/repair',
    {
      socket: 'admin',
      browser: 'none',
      remote: 'local',
      log: ({ from }) => ['repair', ...from.flatMap((path) => ['--from', path])],
    },
    json(record({ from: list(text({ bytesMax: 4_096, pattern: /^\// }), { max: 16 }) })),
    async ({ damageWatch }, { from }) => ok(await damageWatch.repair(from)),
  ),

  /** `drain` = 1 drains the site; 0 resumes it. `until_ms` announces a downtime. */
  endpoint(
    'POST /v1/drain',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: ({ drain, reason, until_ms }) =>
        drain === 1
          ? [
              'drain',
              ...(reason === '' ? [] : ['--reason', reason]),
              ...(until_ms === undefined ? [] : ['--until', isoTime(until_ms)]),
            ]
          : ['undrain'],
    },
    json(
      record({
        drain: integer({ min: 0, max: 1 }),
        reason: text({ bytesMax: 256 }),
        until_ms: optionalField(integer({ min: 1, max: 2 ** 47 })),
      }),
    ),
    async ({ loop, watchers }, { drain, reason, until_ms }) => {
      const response = await watchers.request(loop, {
        kind: 'drainRequested',
        drain: drain === 1,
        reason,
        ...(until_ms !== undefined && { untilEpochMs: until_ms }),
      })
      return response.kind === 'done' ? ok({ detail: response.detail }) : refusalOf(response)
    },
  ),

  /**
   * Lists recent calls for bids from other sites. Restricted because they identify other users'
   * jobs.
   */
  endpoint(
    'GET /v1/bids',
    { socket: 'admin', browser: 'admin', remote: 'admin' },
    query({
      limit: count({ min: 1, max: 1_000, otherwise: 20 }),
      home: optional('with a site name', parseSiteName),
    }),
    async ({ tables }, params) => ok(bidsResponse(tables, params)),
  ),

  /** Lists the guest jobs at this site, oldest first. */
  endpoint(
    'GET /v1/guests',
    { socket: 'user', browser: 'none', remote: 'user' },
    query({ limit: count({ min: 1, max: 10_000, otherwise: 1_000 }) }),
    ofAllJobs(async ({ tables, self, pool }, { limit }) => {
      const strays = pool.strays().slice(-limit)
      return ok({
        ...guestsResponse(tables, self.site, limit),
        ...recentLosses(tables, clock.now()),
        ...(strays.length > 0 && { strays }),
      })
    }, 'summary'),
  ),

  /**
   * Lists all jobs that run or are queued at this site, including its own. With `who`, also the
   * history of that account, job or user.
   */
  endpoint(
    'GET /v1/view/guests',
    { socket: 'admin', browser: 'admin', remote: 'admin' },
    query({
      who: stringParam,
      at: count({ min: 0, max: 10 ** 14, otherwise: undefined }),
    }),
    async ({ tables, self, store }, { who, at }) => {
      const history = who === undefined ? undefined : await searchHistory(store, who, at)
      return ok({ ...hostedJobs(tables, self.site), ...(history && { history }) })
    },
  ),

  /** Cancels a guest job. `id` is its job id or its id in the scheduler. */
  endpoint(
    'POST /v1/guests/end',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: ({ id, reason }) => ['guests', 'end', id, '--reason', reason],
    },
    json(
      record({
        id: text({ bytesMax: 64, pattern: /^[\w.:[\]@-]+$/ }),
        reason: text({ bytesMax: 256, pattern: /\S/ }),
      }),
    ),
    async ({ tables, self, loop, watchers }, { id, reason }) => {
      const found = guestNamed(tables, self.site, id)
      if (!found.ok) return found
      const {
        row: { home, owner, job },
      } = found.value
      const tranches = found.value.tranches.map((tranche) => tranche.id)
      const response = await watchers.request(loop, {
        kind: 'guestsEndRequested',
        tranches,
        reason,
      })
      if (response.kind !== 'done') return refusalOf(response)
      return ok({ home, owner, job, tasks: Number(response.detail) })
    },
  ),
]

/**
 * Returns the size of one compute node, or undefined if the scheduler is unreachable or does not
 * report it.
 */
export function wholeNodeOf(capacity: CapacityRecord | undefined): DaemonInfo['node'] {
  if (!capacity) return undefined
  const { reachable, coresPerTaskMax, memoryMibPerTaskMax, node } = capacity
  if (!reachable || coresPerTaskMax === 0 || memoryMibPerTaskMax === 0) return undefined
  return {
    cores: Math.min(node?.cores ?? coresPerTaskMax, coresPerTaskMax),
    memoryMib: Math.min(node?.memoryMib ?? memoryMibPerTaskMax, memoryMibPerTaskMax),
  }
}
