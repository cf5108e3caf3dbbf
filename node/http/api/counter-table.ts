// Describes the counters of `gridnode version --json`. In a name that ends in `_…`, the dots stand
// for a reason or a request kind.

export interface CounterGroup {
  readonly about: string
  readonly counters: Readonly<Record<string, string>>
}

export const counterGroups: readonly CounterGroup[] = [
  {
    about: 'Jobs of this site',
    counters: {
      quotes_asked: 'quotes requested by users before submission',
      answer_unasked: 'bids that arrived late or match no auction of this site',
      answer_malformed: 'malformed bids',
      answer_without_tariff: 'bids that lack the tariff to which they refer',
      'contract_refused_…': 'contracts rejected by the local ledger',
      'hold_refused_…': 'credit holds rejected by the local ledger',
      'declined_…': 'credit holds declined by hosts',
      awards_unanswered: 'awards to which the host did not respond in time',
      leases_lapsed: 'leases that expired without contact; the tasks are placed again',
      orders_refused: 'control commands (job holds, signals) rejected by hosts',
      inputs_not_laid: 'inputs that could not be merged with the outputs of earlier jobs',
      notices_given: 'notifications and usage records delivered',
      notices_given_up: 'notifications abandoned after a day of failed delivery',
      notices_dropped: 'notifications dropped because 10,000 were pending',
      result_failed: 'failed attempts to fetch a result',
      results_given_up: 'results abandoned after several attempts',
    },
  },
  {
    about: 'Work for other sites',
    counters: {
      announce_malformed: 'malformed calls for bids',
      bids_made: 'calls on which this site bid',
      'call_refused_…': 'calls that this site refused',
      bidder_failed: 'calls for which the pricing program gave no valid response',
      contract_not_agreed: 'contracts that match no bid or exceed the limit of open contracts',
      'contract_not_agreed_…': 'contract agreements rejected by the local ledger',
      'hold_declined_…': 'credit holds declined by this site',
      hold_proof_refused: 'credit holds on allocations with an invalid proof',
      hold_proof_without_quorum: 'credit holds on allocations with too few cosignatures',
      payer_refused: "credit holds on allocations not covered by the home's ledger",
      holds_left_answered: 'credit holds released because they no longer covered any work',
      documents_malformed: 'malformed job documents',
      documents_wrong_job: 'job documents that do not match their contract',
      documents_wrong_tranche: 'task lists that do not match their credit hold',
      documents_wrong_inputs: "inputs not authorized by the job's owner",
      documents_too_many: 'jobs returned because their home has too many at this site',
      'submissions_refused_…': 'tasks rejected by the scheduler (permanent, temporary, config)',
      staging_failed: 'inputs that could not be fetched',
      collect_failed: 'results that could not be read after the task finished',
      orders_failed: 'control commands to which the scheduler did not respond',
      control_unknown: 'requests about work unknown to this site',
      tranches_abandoned: 'tranches abandoned because their home was unreachable',
    },
  },
  {
    about: 'Claims and payment',
    counters: {
      report_foreign_task: 'reports of tasks that are not part of their contract',
      ack_malformed: 'malformed acknowledgments of reports',
      claims_beyond_reports: "claims that exceed the reported usage; run 'gridnode peers'",
      interim_claims: 'interim claims, issued for running tasks',
      interim_accepted: 'interim claims accepted by this site',
      interim_claims_waiting: 'interim claims deferred because too many await acceptance',
      exposure_passed: 'contracts whose unaccepted claims exceeded the exposure limit',
      tranches_stopped: 'tranches stopped for that reason, or by the administrator',
      guests_ended: 'guest jobs cancelled by the administrator',
      guests_late: 'guest work still queued shortly before the end of guest hours',
      clauses_answered: 'claims paid under the clause because this site did not respond',
      clauses_called: 'claims for which this site invoked the clause',
      clauses_unwatched: 'claims whose clause is not monitored (limit: 10,000)',
      'accept_refused_…': 'acceptances rejected by the local ledger',
      'usage_refused_…': 'claims rejected by the local ledger',
      'void_refused_…': 'releases of a credit hold rejected by the local ledger',
      'resolve_refused_…': 'claim reductions rejected by the local ledger',
      'clause_refused_…': 'clause invocations rejected by the local ledger',
      documents_not_kept: 'final claims whose documents were not stored (limit: 100,000)',
    },
  },
  {
    about: 'The ledger',
    counters: {
      'statement_refused_…': 'statements from other sites that violated a ledger rule',
      ledger_behind_peer: 'times that a peer had statements of this site that are missing here',
      quarantined: 'times that this site stopped issuing statements pending recovery',
      pairs_recovered: 'pairs of ledgers resynchronized after a restore',
      'history_refused_…': 'statements that could not be reimported after a restore',
      'close_refused_…': 'sequences that could not be closed yet after a restore',
      reconcile_offered: 'reconciliations proposed by this site',
      reconciled: 'reconciliations signed by both sites',
      reconcile_differs: 'proposed reconciliations that differ from the local ledger',
      'reconcile_refused_…': 'reconciliations rejected by the local ledger',
      receipts_refused: 'invalid receipts',
      receipts_unknown: 'duplicate or unsolicited receipts',
      receipts_given_up: 'receipts not received within 30 days',
      receipts_not_wanted: 'receipts not requested because 20,000 are pending from one site',
      'heads_refused_…': 'daily lists of heads rejected by the local ledger',
      'digest_refused_…': 'daily digests of local work rejected by the local ledger',
      digest_full: 'local tasks omitted from a digest (limit: one million per day)',
      usage_not_kept: 'usage sums over the limit of 200,000; reports omit them or the site',
      'snapshot_refused_…': 'snapshots rejected by the local ledger',
      charter_refused: 'policies and allocations that were invalid or arrived too early',
    },
  },
  {
    about: 'Witnesses and evidence',
    counters: {
      head_refused: 'signed heads that are malformed or have an invalid signature',
      head_stale: 'heads sent in response to an outdated request',
      head_inconsistent: 'heads that do not extend the stored head',
      head_fork: 'logs with two roots for one size: evidence of equivocation',
      head_unlinked: 'logs that do not extend the head shown to another site',
      cosignature_refused: 'invalid cosignatures',
      evidence_kept: 'stored evidence of misbehavior by another site',
      evidence_against_us: 'evidence against this site; its key may be compromised',
      'evidence_refused_…': 'invalid evidence documents, by reason',
      'evidence_false_from_…': 'invalid evidence documents, by sending site',
      evidence_full: 'evidence dropped because the storage limit was reached',
      'evidence_not_said_…': 'statements about evidence rejected by the local ledger',
    },
  },
  {
    about: 'Members and offers',
    counters: {
      'offer_…': 'rejected offers',
      member_refused: 'rejected members',
      'join_…': 'rejected join requests',
      'operator_…': "requests from this site's operators",
      operator_refused: 'invalid operator requests',
      message_malformed: 'malformed messages',
      timer_unknown: 'timers set by another version of the daemon',
    },
  },
  {
    about: 'The network',
    counters: {
      dials: 'outgoing connection attempts',
      dialsFailed: 'failed outgoing connection attempts',
      linksMade: 'links established with other sites',
      linksEnded: 'links closed',
      linksOfTwoCopies: 'links from a site that runs twice: its data directory was copied',
      linksLetGo: 'on-demand links closed because they were idle',
      peersFoundDead: 'links closed because the peer stopped responding',
      heartbeatsSent: 'heartbeats sent',
      connectionsIdleClosed: 'connections closed because they were idle',
      messagesSent: 'messages sent',
      messagesReceived: 'messages received',
      messageBytesSent: 'message bytes sent',
      messageBytesReceived: 'message bytes received',
      messagesRefusedFull: 'messages not sent because the send queue was full',
      framesMalformed: 'links closed because of a malformed frame',
      streamsRefused: 'streams from non-members that were rejected',
      requestsSent: 'requests sent to other sites',
      requestsReceived: 'requests received from other sites',
      requestsFailed: 'failed requests to other sites',
      fetchesSent: 'files and ledgers requested from other sites',
      fetchesReceived: 'files and ledgers requested by other sites',
      fetchesServed: 'requested files and ledgers sent completely',
      fetchesFailed: 'requested files and ledgers that could not be sent',
      fetchBytesServed: 'file bytes sent',
      fetchBytesReceived: 'file bytes received',
      channelsServed: 'large files sent over a dedicated connection',
      channelsFailed: 'dedicated connections that could not be opened',
      fetchKeepAlives: 'keepalives while a file was not ready yet',
      fetchesOnMessageConnection: 'files transferred over the message connection as a fallback',
      gossipSent: 'copies of gossip messages sent',
      gossipSendFailed: 'gossip messages that could not be sent',
      gossipStreamsMended: 'gossip streams reopened after they closed',
      gossipTooLarge: 'gossip messages over the size limit',
      gossipRateLimited: "gossip messages over a member's rate limit",
      gossipFloods: 'gossip connections over the byte rate limit',
      gossipFromStrangers: 'gossip messages whose author is not a known member',
      joinsReceived: 'join requests received',
      joinsRateLimited: 'join requests over the rate limit',
    },
  },
]

export const countersAbout =
  "'gridnode version --json' reports them under node.counters, since the daemon started.\nIn a " +
  'name, … stands for a reason.'

/** Formats all counters for a terminal. */
export function countersHelp(): string {
  const groups = counterGroups.map(({ about, counters }) => {
    const lines = Object.entries(counters).map(
      ([name, counts]) => `  ${name.padEnd(28)}${counts}\n`,
    )
    return `${about}\n\n${lines.join('')}`
  })
  return `Counters\n\n${countersAbout}\n\n${groups.join('\n')}`
}
