// The services available to the endpoints of the local API.

import type { TodayResponse } from '../../protocol/api/console.ts'
import type { DaemonInfo } from '../../protocol/api/jobs.ts'
import type { KeyPair } from '../../protocol/base/crypto.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import type { Self } from '../../protocol/machine/model/tables.ts'
import type { DataConfig } from '../config/data.ts'
import type { Reload } from '../config/reload.ts'
import type { SourceLookups } from '../data/lookups.ts'
import type { GainRecords } from '../home/gain/gain-records.ts'
import type { OutputRelay } from '../home/native/output-relay.ts'
import type { NativeWatch } from '../home/native/watch-native.ts'
import type { SiteSoftware } from '../home/software/site-software.ts'
import type { StayRecords } from '../home/stays/stay-records.ts'
import type { TicketService } from '../home/ticket-service.ts'
import type { PoolKeeper } from '../host/accounts/pool-keeper.ts'
import type { SiteProbe } from '../host/probe/site-probe.ts'
import type { LiveLog } from '../ledger/live-log.ts'
import type { Loop } from '../loop/loop.ts'
import type { Watchers } from '../loop/watchers.ts'
import type { SiteHealth } from '../monitoring/site-health.ts'
import type { SiteMetrics } from '../monitoring/site-metrics.ts'
import type { Network } from '../net/interface.ts'
import type { Serving } from '../serving.ts'
import type { DamageWatch } from '../site/damage/damage-watch.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import type { Store } from '../store/level.ts'
import type { SnapshotFiles } from '../store/snapshot-files.ts'
import type { SiteClock } from '../time/site-clock.ts'
import type { GatewayInfo } from '../users/gateway-info.ts'
import type { Logins } from '../users/logins.ts'
import type { SharedDirectory } from '../users/shared-directory.ts'
import type { Users } from '../users/users.ts'
import type { History } from '../views/site/history.ts'
import type { Trade } from '../views/site/trade.ts'
import type { JobRequests } from './job-requests.ts'
import type { Quotes } from './quotes.ts'
import type { SessionRouter } from './sessions.ts'
import type { SignOn } from './sign-on.ts'
import type { Uploads } from './uploads.ts'

export interface Services {
  /** The site's data directory. */
  readonly directory: string
  readonly self: Self
  readonly loop: Loop
  /** The loop's current tables. */
  readonly tables: Tables
  readonly store: Store
  /** The store's `confirmed`, which only a site with failover has. */
  readonly confirmed?: Store['confirmed']
  readonly damageWatch: Pick<DamageWatch, 'repair'>
  readonly chunks: ChunkStore
  /** The chunk store as a browser or remote client may use it. */
  readonly uploads: Uploads
  readonly siteSoftware: SiteSoftware
  readonly network: Network
  readonly serving: Serving
  readonly ticketService: TicketService
  readonly sourceLookups: SourceLookups
  readonly pool: Pick<PoolKeeper, 'strays' | 'inspectSoon'>
  readonly probe: SiteProbe
  /** Returns the addresses at which tasks reach the site's port. */
  portAddresses(): readonly string[]
  readonly siteClock: SiteClock
  readonly nativeWatch: Pick<NativeWatch, 'isAvailable' | 'pollSoon' | 'submitCommand'>
  readonly outputRelay: OutputRelay
  readonly watchers: Watchers
  readonly requests: JobRequests
  readonly sessions: SessionRouter
  readonly quotes: Quotes
  readonly users: Users
  readonly logins: Logins
  readonly signOn: SignOn
  readonly gateway: GatewayInfo
  /** Undefined unless `api.shared` is set. */
  readonly sharedDirectory: SharedDirectory | undefined
  /** The value of `network.url`; '' if the site has no tunnel. */
  readonly tunnelUrl: string
  readonly logKey: KeyPair
  readonly networkKey: KeyPair
  readonly liveLog: LiveLog
  readonly health: SiteHealth
  readonly metrics: SiteMetrics
  readonly history: History
  readonly stays: StayRecords
  readonly gain: GainRecords
  readonly trade: Trade
  /** Returns the site's status and a summary of today's activity. */
  today(): Promise<TodayResponse>
  readonly snapshots: SnapshotFiles
  /** Configured minimum age of ledger entries that may be pruned. */
  readonly retentionSeconds: number
  readonly reload: Reload
  /** Returns the currently configured domains in which job owners may receive mail. */
  mailDomains(): readonly string[]
  /** Returns the current `data.no_export` and `data.export_software`, and the size limits. */
  exportRules(): Pick<DataConfig, 'noExport' | 'exportedSoftware' | 'datasets'> & {
    readonly spoolBytesMax: number
    readonly shareBytesMax: number
    readonly keepsModules?: boolean
    readonly moduleMaintainers?: readonly string[]
  }
  /** See `Driver`. */
  mpiDefault(): string | undefined
  showsToTasks(path: string): boolean
  /** Rejects with the mail program's error. */
  sendTestMail(to: string): Promise<void>
  info(): Omit<DaemonInfo, 'peersUp' | 'peersKnown' | 'federationName' | 'node' | 'spoolBytesMax'>
}
