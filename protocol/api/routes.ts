// The contract of the HTTP API: every route with its query, its body and its response. The daemon's
// endpoint table (node/api/endpoints/) and all clients are checked against it at compile time.
//
// - `:id`, `:hash` and `:site` are path parameters.
// - A `string` body is a signed note, a `Uint8Array` is sent as bytes, and any other body as JSON.
// - A `Uint8Array` response is bytes, an `AsyncIterable` is JSON Lines, `undefined` is an empty
//   response, and any other response is JSON.

import type { ReportScope } from '../accounting/report.ts'
import type { CopyBackReport } from '../rules/jobs/data/copy-back-report.ts'
import type { ProgressReport } from '../rules/jobs/data/progress-report.ts'
import type { NativeRegistration, NativeUpdate } from '../rules/jobs/native/native-job.ts'
import type { StayCause } from '../rules/jobs/stay-reasons.ts'
import type { InvoiceTerms } from '../rules/jobs/users/billing-rules.ts'
import type { BatchFilter, BatchRow, ResultTree, ResultTrees, TaskLookups } from './batch.ts'
import type { BidsResponse } from './bids.ts'
import type { MissingChunks } from './chunk-bundle.ts'
import type {
  ActsPage,
  ChangesResponse,
  DrainPreview,
  HistoryResponse,
  JobValues,
  JobsPage,
  LogPart,
  LoginInfoResponse,
  LoginResponse,
  MarketResponse,
  MoneyResponse,
  PromisesRow,
  QueuePage,
  ResultsPage,
  SessionResponse,
  TaskMap,
  TicketResponse,
  TodayResponse,
  TradeResponse,
} from './console.ts'
import type {
  DraftResponse,
  ResubmissionResponse,
  SiteDefaults,
  Template,
  TemplateNames,
  TreeResponse,
} from './drafts.ts'
import type { EvidenceDocument, EvidenceRow } from './evidence.ts'
import type { ClusterReport, GainResponse } from './gain.ts'
import type { ChallengeResponse, GatewayResponse, ProofResponse } from './gateway.ts'
import type { GuestsEnded, GuestsResponse, HostedJobsResponse } from './guests.ts'
import type { ClockStatus, HealthResponse, ProbeResponse, RepairResponse } from './health.ts'
import type { taskStates } from './job-states.ts'
import type {
  DaemonInfo,
  FederationResponse,
  JobDetail,
  JobEvent,
  JobSummary,
  OfferRow,
  PeerRow,
  ResultFile,
  SubmitResponse,
  TasksPage,
  WhyResponse,
} from './jobs.ts'
import type {
  DigestResponse,
  DocumentsResponse,
  DraftedResponse,
  EntriesPage,
  EntryProof,
  ExportResponse,
  IssuedResponse,
  LedgerEntryRow,
  LedgerNote,
  LedgerSummary,
  OpenRow,
  PairResponse,
  PruneResponse,
  ReceiptResponse,
  SnapshotResponse,
} from './ledger.ts'
import type { LogLine } from './log-lines.ts'
import type { NativeJobs, NativeTask, OutputRead } from './native/native-jobs.ts'
import type { PricesResponse } from './prices.ts'
import type {
  PreflightNote,
  PreflightResponse,
  QuoteResponse,
  RentalQuoteResponse,
  SharePolicy,
} from './quotes.ts'
import type { BlockRow, ProjectHomesResponse, MotionRequest } from './relations.ts'
import type { AdjustmentResponse, ReportResponse } from './report.ts'
import type {
  CreditBody,
  Document,
  DraftBody,
  DraftTreeBody,
  QuoteBody,
  RentalQuoteBody,
  StatementBody,
  StatementDraftBody,
  SubmissionBody,
  TreeBody,
} from './request-bodies.ts'
import type { AskBody, AskResponse, PeekResponse, VerbResponse } from './requests.ts'
import type { JobMetrics } from './schemas/task-metrics.ts'
import type { LinkRow, NewLink, SignOnFinish, SignOnInfo, SignOnStart } from './sign-on.ts'
import type { SiteLayersBody, SiteLayerState } from './site-software.ts'
import type { BackupResponse, InviteResponse, InvitesResponse, ReloadResponse } from './site.ts'
import type { AdvisedCause, OverflowStays, StaysResponse } from './stays.ts'
import type { SystemLayerResponse } from './system-layer.ts'
import type { KeyResponses, TokensResponse } from './tokens.ts'
import type { RemoteInputs } from './transfers.ts'
import type {
  AccountResponse,
  AllocationChange,
  AllocationName,
  AllocationRequest,
  AllocationsPage,
  ForgetResponse,
  NonceResponse,
  NoticesResponse,
  ProjectRow,
  UserDetails,
  UserRow,
  UsersResponse,
} from './users.ts'

/** The response of a route that upgrades the connection to a WebSocket. */
export interface WebSocketResponse {
  readonly isWebSocket: true
}

/** A sentence that states what was done. */
export interface Done {
  readonly detail: string
}

type Issued = { readonly sid: string }
type Empty = Record<string, never>
type Flag = 0 | 1
/** A page passes on the text from its address bar, and the daemon validates it. */
type OrText<T> = T | string
/** Comma-separated values. */
type List = string | readonly (string | number)[]

type Page = { skip?: number; limit?: number }
type TaskQuery = {
  state?: (typeof taskStates)[number]
  site?: string
  from?: number
  limit?: number
}
type LogQuery = { task?: OrText<number>; stream?: 'stdout' | 'stderr' }
type FilterField = 'type' | 'state' | 'site' | 'queue' | 'project' | 'name' | 'user'
type JobSelection = {
  [Name in FilterField | `-${FilterField}` | 'kind' | 'like' | 'whose' | 'sort']?: List
}

export interface Routes {
  // The site
  'GET /v1/info': { response: DaemonInfo }
  'GET /v1/health': { response: HealthResponse }
  'GET /v1/metrics': { response: Uint8Array }
  'GET /v1/openapi.json': { response: object }
  'GET /v1/offers': { query: { where?: string }; response: readonly OfferRow[] }
  'GET /v1/prices': { query: { site?: string }; response: PricesResponse }
  'GET /v1/peers': { response: readonly PeerRow[] }
  'GET /v1/acts': { query: Page & { sort?: string }; response: ActsPage }
  'GET /v1/bids': { query: { limit?: number; home?: string }; response: BidsResponse }
  'POST /v1/mail/test': { body: { to: string }; response: { readonly to: string } }
  'POST /v1/probe': { body: { timeout_seconds: number; account?: string }; response: ProbeResponse }
  'GET /v1/probe': { response: ProbeResponse }
  'POST /v1/probe/cancel': { body: Empty; response: Done }
  'POST /v1/system': {
    body: {
      timeout_seconds: number
      account?: string
      include?: readonly string[]
      action?: 'publish' | 'preview'
    }
    response: ProbeResponse
  }
  'GET /v1/system': { response: SystemLayerResponse }
  'POST /v1/system/withdraw': { body: Empty; response: Done }
  'POST /v1/reload': { body: Empty; response: ReloadResponse }
  'POST /v1/backup': { body: { directory: string }; response: BackupResponse }
  'GET /v1/clock': { response: ClockStatus }
  'POST /v1/clock/confirm': { body: Empty; response: ClockStatus }
  'POST /v1/repair': { body: { from: readonly string[] }; response: RepairResponse }
  'POST /v1/drain': { body: { drain: number; reason: string; until_ms?: number }; response: Done }
  'GET /v1/view/promises': { response: readonly PromisesRow[] }
  'GET /v1/view/history': {
    query: { site?: string; from?: number; until?: number }
    response: HistoryResponse
  }
  'GET /v1/view/market': {
    query: { sites?: List; days?: OrText<number>; hours?: number }
    response: MarketResponse
  }
  'GET /v1/view/today': { response: TodayResponse }
  'GET /v1/view/queue': { response: QueuePage }
  'GET /v1/view/drain': { response: DrainPreview }
  'GET /v1/view/trade': { response: TradeResponse }

  // Guest jobs
  'GET /v1/guests': { query: { limit?: number }; response: GuestsResponse }
  'GET /v1/view/guests': { query: { who?: string; at?: number }; response: HostedJobsResponse }
  'POST /v1/guests/end': { body: { id: string; reason: string }; response: GuestsEnded }
  'GET /v1/guests/blocked': { response: readonly BlockRow[] }
  'POST /v1/guests/block': {
    body: { site: string; user?: string; reason: string }
    response: IssuedResponse
  }
  'POST /v1/guests/unblock': { body: { site: string; user?: string }; response: IssuedResponse }

  // The federation
  'GET /v1/federation': { response: FederationResponse }
  'POST /v1/federation/policy': {
    body: { witnesses: readonly string[]; quorum: number; authorities: readonly string[] }
    response: Issued
  }
  'POST /v1/federation/motions': { body: MotionRequest; response: IssuedResponse }
  'POST /v1/federation/vote': { body: { motion: string }; response: IssuedResponse }
  'POST /v1/federation/approve': { body: { site: string }; response: IssuedResponse }
  'POST /v1/federation/grants': {
    body: { grantee: string; name: string; amount: string; starts: number; until: number }
    response: Issued
  }
  'POST /v1/federation/retire': {
    body: { site: string; forgive: number }
    response: IssuedResponse
  }
  'POST /v1/federation/reinstate': { body: { site: string }; response: IssuedResponse }
  'GET /v1/invites': { response: InvitesResponse }
  'POST /v1/invites': { body: { valid_seconds: number; note?: string }; response: InviteResponse }
  'POST /v1/invites/revoke': { body: { id: string }; response: Done }

  // Access from other machines
  'GET /v1/gateway': { response: GatewayResponse }
  'POST /v1/gateway/challenge': { body: { user: string; key: string }; response: ChallengeResponse }
  'POST /v1/gateway/proof': {
    body: { user: string; key: string; nonce: string }
    response: ProofResponse
  }
  'GET /v1/tunnel': { response: WebSocketResponse }

  // Job submission
  'GET /v1/defaults': { response: SiteDefaults }
  'POST /v1/chunks/missing': { body: { hashes: readonly string[] }; response: MissingChunks }
  'PUT /v1/chunks': { body: Uint8Array; response: undefined }
  'PUT /v1/chunks/:hash': { body: Uint8Array; response: undefined }
  'POST /v1/trees': { body: TreeBody; response: TreeResponse }
  'POST /v1/preflight': {
    body: { job: Document; wishes?: Document; has_budget?: number }
    response: PreflightResponse
  }
  'POST /v1/site-layers': { body: SiteLayersBody; response: readonly SiteLayerState[] }
  'POST /v1/preflight/share': {
    body: {
      sites: readonly string[]
      place: 'anywhere' | 'home' | 'remote'
      user: string
      project: string
      software?: { modules: readonly string[]; cvmfs: readonly string[] }
    }
    response: SharePolicy
  }
  'POST /v1/preflight/mail': { body: { notify_to?: string }; response: readonly PreflightNote[] }
  'POST /v1/quotes': { body: QuoteBody; response: QuoteResponse }
  'POST /v1/quotes/rental': { body: RentalQuoteBody; response: RentalQuoteResponse }
  'GET /v1/quotes/:hash': { response: QuoteResponse }
  'POST /v1/jobs': { body: string | SubmissionBody; response: SubmitResponse }
  'POST /v1/view/draft': { body: DraftBody; response: DraftResponse }
  'POST /v1/view/tree': { body: DraftTreeBody; response: TreeResponse }
  'GET /v1/view/templates': { response: TemplateNames }
  'POST /v1/view/templates': {
    body: { was?: string; name?: string; template?: Template }
    response: TemplateNames
  }
  'GET /v1/view/template': { query: { name: string; whose?: 'own' | 'site' }; response: Template }

  // Jobs
  'GET /v1/jobs': {
    query: Page & { state?: 'open' | 'ended' | 'all'; is?: string; shown?: string } & {
      [
        Name in 'user' | 'before' | 'name' | 'like' | 'owner' | 'site' | 'queue' | 'project'
      ]?: string
    }
    response: readonly JobSummary[]
  }
  'GET /v1/batch/changes': {
    query: { jobs?: List; agent?: string; since?: string; wait?: number }
    /** `jobs` have changed. It is absent if they cannot be listed. */
    response: { readonly at: string; readonly jobs?: readonly string[] }
  }
  'GET /v1/batch': {
    query: BatchFilter & { jobs?: List; numbers?: List; also?: List }
    response: readonly BatchRow[]
  }
  'POST /v1/ask': { body: AskBody; response: AskResponse }
  'GET /v1/jobs/:id': {
    query: { tasks?: List | number; wait?: number; received?: number }
    response: JobDetail
  }
  'GET /v1/jobs/:id/tasks': { query: TaskQuery; response: TasksPage }
  'GET /v1/jobs/:id/metrics': { response: JobMetrics }
  'GET /v1/jobs/:id/why': { response: WhyResponse }
  'GET /v1/jobs/:id/events': { response: AsyncIterable<JobEvent> }
  'GET /v1/jobs/:id/session': { response: WebSocketResponse }
  'GET /v1/assignments': { query: { user: string }; response: readonly JobSummary[] }
  'POST /v1/jobs/:id/cancel': { body: string | Empty; response: JobDetail }
  'POST /v1/jobs/:id/hold': { body: Empty; response: JobDetail }
  'POST /v1/jobs/:id/release': { body: Empty; response: JobDetail }
  'GET /v1/jobs/:id/log': { query: LogQuery & { follow?: Flag }; response: Uint8Array }
  'GET /v1/jobs/:id/log/lines': {
    query: LogQuery & { follow?: Flag; tranche?: string; offset?: number }
    response: AsyncIterable<LogLine>
  }
  'GET /v1/jobs/:id/results': { query: { directories?: Flag }; response: readonly ResultFile[] }
  'GET /v1/jobs/:id/results/file': { query: { path: string }; response: Uint8Array }
  'POST /v1/native-jobs': { body: NativeRegistration; response: SubmitResponse }
  'POST /v1/native-jobs/arguments': {
    body: { job: Document }
    response: { readonly args?: readonly string[]; readonly firstTaskNumber?: number }
  }
  'GET /v1/native-jobs': { query: { user?: string; forwarded?: 0 | 1 }; response: NativeJobs }
  'GET /v1/native-jobs/task': { query: { id: number }; response: NativeTask }
  'GET /v1/native-jobs/reads': { query: { user?: string }; response: readonly OutputRead[] }
  'GET /v1/gain': {
    query: { days?: number; from?: string; until?: string; user?: string }
    response: GainResponse
  }
  'PUT /v1/native-jobs/runs': { body: ClusterReport; response: undefined }
  'GET /v1/stays': { query: { days?: number }; response: StaysResponse }
  'PUT /v1/jobs/:id/stay': { body: { cause?: StayCause; quoted?: unknown }; response: AdvisedCause }
  'PUT /v1/native-jobs/stays': {
    body: OverflowStays
    response: { revision: number; isFirst: boolean }
  }
  'PUT /v1/jobs/:id/native': { body: NativeUpdate; response: undefined }
  'PUT /v1/jobs/:id/progress': { body: ProgressReport; response: undefined }
  'PUT /v1/jobs/:id/copy-back': { body: CopyBackReport; response: undefined }
  'PUT /v1/jobs/:id/fetched': { body: Record<string, never>; response: undefined }
  'GET /v1/jobs/:id/results/all': { query: { format?: 'tar' | 'zip' }; response: Uint8Array }
  'POST /v1/jobs/:id/results/files': { body: { paths: readonly string[] }; response: Uint8Array }
  'GET /v1/jobs/:id/lookups': {
    /** With `brief` = 1, the response has no entries, and shows only whether the task waits. */
    query: { task?: number; brief?: number }
    response: TaskLookups
  }
  'GET /v1/jobs/:id/tree': { query: { task?: number; run?: 'last' | 'kept' }; response: ResultTree }
  'GET /v1/jobs/:id/trees': { query: { tasks: readonly number[] }; response: ResultTrees }
  'PUT /v1/jobs/:id/commits': {
    body: { tasks: readonly number[] }
    response: { hasEnded: boolean }
  }
  'GET /v1/jobs/:id/tree/file': {
    query: { task?: number; path: string; version?: 'result' | 'input'; run?: 'last' | 'kept' }
    response: Uint8Array
  }
  'GET /v1/view/changes': {
    query: { since?: string; wait?: number; pages?: number }
    response: ChangesResponse
  }
  'GET /v1/view/jobs': {
    query: JobSelection & Page & { until?: number; shown?: List }
    response: JobsPage
  }
  'GET /v1/view/jobs/csv': { query: JobSelection; response: Uint8Array }
  'GET /v1/view/jobs/values': { query: { whose?: string }; response: JobValues }
  'GET /v1/view/jobs/:id/tasks': { query: TaskQuery; response: TasksPage }
  'GET /v1/view/jobs/:id/map': { query: { fields?: number }; response: TaskMap }
  'GET /v1/view/jobs/:id/results': { query: { from?: number }; response: ResultsPage }
  'GET /v1/view/jobs/:id/log': {
    query: LogQuery & { from?: number; count_lines?: Flag; wait?: number }
    response: LogPart
  }
  'GET /v1/view/jobs/:id/again': { response: ResubmissionResponse }
  'GET /v1/view/jobs/:id/inputs': { response: RemoteInputs }
  'POST /v1/view/jobs/:id/order': { body: string; response: VerbResponse }
  'POST /v1/view/jobs/:id/peek': {
    body: { note: string; task: number; path: string }
    response: PeekResponse
  }

  // Users and projects
  'GET /v1/account': { response: AccountResponse }
  'POST /v1/keys': { body: string; response: KeyResponses[keyof KeyResponses] }
  'GET /v1/people': { query: { user?: string }; response: readonly UserRow[] }
  'POST /v1/people': { body: { nonce: string }; response: Done }
  'POST /v1/people/nonce': { body: Empty; response: NonceResponse }
  'POST /v1/people/bind': { body: { user: string; key: string }; response: Done }
  'POST /v1/people/forget': { body: { user: string; cancel?: number }; response: ForgetResponse }
  'POST /v1/people/erase': { body: { user: string }; response: Done }
  'GET /v1/projects': { query: { name?: string }; response: readonly ProjectRow[] }
  'GET /v1/projects/homes': {
    query: { name?: string; month?: string }
    response: ProjectHomesResponse
  }
  'GET /v1/view/account': { response: AccountResponse }
  'POST /v1/view/account': { body: string; response: AccountResponse }
  'GET /v1/view/tokens': { response: TokensResponse }
  'POST /v1/view/tokens': { body: string; response: KeyResponses[keyof KeyResponses] }
  'GET /v1/view/notices': { response: NoticesResponse }
  'POST /v1/view/notices': { body: { notify?: Document; notify_to?: string }; response: undefined }
  'POST /v1/view/choices': { body: { name: string; value: string }; response: undefined }
  'GET /v1/view/users': { response: UsersResponse }
  'GET /v1/view/user': { query: { name: string }; response: UserDetails }

  // Logins to the web console
  'GET /v1/view/door': { response: LoginInfoResponse }
  'POST /v1/logins': { body: string; response: LoginResponse }
  'POST /v1/session': {
    body: { key: string; at: number; code: string; about: string; signature: string }
    response: SessionResponse
  }
  'POST /v1/session/end': { body: Empty; response: undefined }
  'POST /v1/ticket': { body: { path: string }; response: TicketResponse }
  'GET /v1/sign-on': { response: SignOnInfo }
  'POST /v1/sign-on/start': { body: { again?: number }; response: SignOnStart }
  'POST /v1/sign-on/finish': { body: { attempt: string; response: string }; response: SignOnFinish }
  'GET /v1/links': { response: readonly LinkRow[] }
  'POST /v1/links': {
    body: { user: string; role: 'user' | 'auditor'; valid_s?: number; access_s?: number }
    response: NewLink
  }
  'POST /v1/links/revoke': { body: { id: string }; response: Done }

  // The ledger
  'GET /v1/ledger': { response: LedgerSummary }
  'GET /v1/ledger/entries': {
    query: { from?: number; limit?: number }
    response: readonly LedgerEntryRow[]
  }
  'GET /v1/ledger/notes': {
    query: { from?: number; limit?: number }
    response: AsyncIterable<LedgerNote>
  }
  'GET /v1/ledger/receipt': { query: { entry: string }; response: ReceiptResponse }
  'GET /v1/ledger/digest': { query: { day: number }; response: DigestResponse }
  'GET /v1/ledger/documents': { query: { job: string }; response: DocumentsResponse }
  'GET /v1/ledger/open': { response: readonly OpenRow[] }
  'POST /v1/ledger/word': { body: StatementBody; response: IssuedResponse }
  'POST /v1/ledger/snapshot': { body: Empty; response: SnapshotResponse }
  'POST /v1/ledger/prune': {
    body: { below: number; mirrors: readonly string[]; retention_seconds?: number }
    response: PruneResponse
  }
  'POST /v1/ledger/export': { body: { directory: string }; response: ExportResponse }
  'POST /v1/credit': { body: CreditBody; response: Issued }
  'GET /v1/sites/:site/pair': { response: PairResponse }
  'GET /v1/sites/:site/log': { query: { path: string }; response: Uint8Array }
  'GET /v1/evidence': { response: readonly EvidenceRow[] }
  'GET /v1/evidence/:hash': { response: EvidenceDocument }
  'GET /v1/view/ledger': {
    query: { kind?: string; site?: string; hold?: string; until?: OrText<number>; limit?: number }
    response: EntriesPage
  }
  'GET /v1/view/ledger/hold': { query: { entry?: number }; response: readonly LedgerEntryRow[] }
  'GET /v1/view/ledger/proof': { query: { entry?: number }; response: EntryProof }
  'GET /v1/view/ledger/export': { response: Uint8Array }
  'POST /v1/view/ledger/draft': { body: StatementDraftBody; response: DraftedResponse }

  // Usage and billing
  'GET /v1/report': {
    query: { from: string; until: string; by: List; scope?: OrText<ReportScope> } & {
      [Name in 'home' | 'site' | 'user' | 'project' | 'queue']?: string
    }
    response: ReportResponse
  }
  'GET /v1/view/money': { response: MoneyResponse }
  'GET /v1/billing': { response: InvoiceTerms }
  'POST /v1/refunds': {
    body: { job: string; amount?: string; reason: string }
    response: AdjustmentResponse
  }
  'GET /v1/allocations': {
    query: {
      payer?: AllocationName['payer']
      name?: string
      month?: string
      after?: string
      limit?: number
    }
    response: AllocationsPage
  }
  'PUT /v1/allocations': { body: AllocationRequest; response: AllocationChange }
  'POST /v1/allocations/remove': {
    body: AllocationName & { reason?: string }
    response: AllocationChange
  }
  'POST /v1/topups': {
    body: { payer: 'user' | 'project'; name: string; amount: string; reason: string }
    response: AdjustmentResponse
  }
}
