// Describes the counters of `gridnode version --json`. In a name that ends in `_…` a reason or the
// kind of request stands for the dots.

export interface CounterGroup {
  readonly about: string
  readonly counters: Readonly<Record<string, string>>
}

export const counterGroups: readonly CounterGroup[] = [
  {
    about: 'Jobs of this site',
    counters: {
      quotes_asked: 'prices that users asked for before they submitted anything',
      answer_unasked: 'bids for no auction of this site, or too late',
      answer_malformed: 'bids that cannot be read',
      answer_without_tariff: 'bids without the tariff that they name',
      'contract_refused_…': "contracts that this site's own ledger refused",
      'hold_refused_…': "holds that this site's own ledger refused",
      'declined_…': 'holds that hosts declined',
      awards_unanswered: 'hosts that did not answer an award in time',
      leases_lapsed: 'hosts that were silent for a whole lease; their tasks are placed again',
      orders_refused: 'holds, signals and the like that hosts refused',
      inputs_not_laid: 'inputs that could not be put together with what earlier jobs left',
      notices_given: 'messages to owners, and usage records, that were taken',
      notices_given_up: 'messages that nobody has taken for a day',
      notices_dropped: 'messages beyond 10,000 that wait',
      result_failed: 'tries to fetch a result that failed',
      results_given_up: 'results that were given up after several tries',
    },
  },
  {
    about: 'Work for other sites',
    counters: {
      announce_malformed: 'calls for bids that cannot be read',
      bids_made: 'calls that were answered with a bid',
      'call_refused_…': 'calls that were answered with a refusal',
      bidder_failed: 'calls for which the program for prices gave no answer that counts',
      contract_not_agreed: 'contracts that were not those of a bid, or beyond the open ones',
      'contract_not_agreed_…': "contracts that this site's own ledger refused to agree to",
      'hold_declined_…': 'holds that this site declined',
      hold_proof_refused: 'holds on allocations whose proof does not hold',
      hold_proof_without_quorum: 'holds on allocations that too few witnesses have signed',
      payer_refused: 'holds on allocations that the ledger of the home does not cover',
      holds_left_answered: 'holds behind which no work stood any more; they were given back',
      documents_malformed: 'jobs that cannot be read',
      documents_wrong_job: 'jobs that are not those of their contract',
      documents_wrong_tranche: 'lists of tasks that are not those of their hold',
      documents_wrong_inputs: 'inputs that the owner of the job did not allow',
      documents_too_many: 'jobs of a home that has too many here; they are given back',
      'submissions_refused_…': 'tasks that the scheduler did not take: never, later, not as set up',
      staging_failed: 'inputs that did not come',
      collect_failed: 'results that could not be read after the task had ended',
      orders_failed: 'holds, signals and the like that the scheduler did not answer',
      control_unknown: 'requests about work that is not here',
      tranches_abandoned: 'work that was given up because its home was not heard any more',
    },
  },
  {
    about: 'Claims and payment',
    counters: {
      report_foreign_task: 'reports of tasks that do not belong to their contract',
      ack_malformed: 'answers to reports that cannot be read',
      claims_beyond_reports: 'claims for more than was reported; see gridnode peers',
      interim_claims: 'claims for tasks that still ran',
      interim_accepted: 'such claims that this site accepted',
      interim_claims_waiting: 'such claims that were put off, because too many wait to be accepted',
      exposure_passed: 'contracts under which a home left too much unaccepted',
      tranches_stopped: 'work that was stopped for that reason, or by the administrator',
      guests_ended: 'jobs of other sites that the administrator ended',
      guests_late: 'work that waited here until the hours for guests were nearly over',
      clauses_answered: "claims that the contract's clause paid, as this site was silent",
      clauses_called: 'claims for which this site called the clause',
      clauses_unwatched: 'claims beyond the 10,000 whose clause is watched',
      'accept_refused_…': "acceptances that this site's own ledger refused",
      'usage_refused_…': "claims that this site's own ledger refused",
      'void_refused_…': "releases of a hold that this site's own ledger refused",
      'resolve_refused_…': "reductions of a claim that this site's own ledger refused",
      'clause_refused_…': "uses of the clause that this site's own ledger refused",
      documents_not_kept: 'final claims whose documents were not kept, because 100,000 are',
    },
  },
  {
    about: 'The ledger',
    counters: {
      'statement_refused_…': 'statements of other sites that broke a rule',
      ledger_behind_peer: "times that another site held more of this site's statements than it",
      quarantined: 'times that this site stopped issuing statements, to be recovered',
      pairs_recovered: 'ledgers of two sites that agree again after a restore',
      'history_refused_…': 'statements that could not be taken back after a restore',
      'close_refused_…': 'sequences that could not be closed yet after a restore',
      reconcile_offered: 'reconciliations that this site offered',
      reconciled: 'reconciliations that both sites signed',
      reconcile_differs: "offers to reconcile that do not agree with this site's ledger",
      'reconcile_refused_…': "reconciliations that this site's own ledger refused",
      receipts_refused: 'receipts that prove nothing',
      receipts_unknown: 'receipts that are here already or were never asked for',
      receipts_given_up: 'receipts that did not come within 30 days',
      receipts_not_wanted: 'receipts beyond the 20,000 that are missing of one site',
      'heads_refused_…': "daily lists of heads that this site's own ledger refused",
      'digest_refused_…': "daily digests of local work that this site's own ledger refused",
      digest_full: 'local tasks of one day beyond a million',
      usage_not_kept: 'sums of usage beyond 200,000; reports lack them, or their sites',
      'snapshot_refused_…': "snapshots that this site's own ledger refused",
      charter_refused: 'policies and allocations that broke a rule or came too early',
    },
  },
  {
    about: 'Witnesses and evidence',
    counters: {
      head_refused: 'signed heads that cannot be read or have the wrong signature',
      head_stale: 'heads that answer an old question',
      head_inconsistent: 'heads that do not continue the one that is held',
      head_fork: 'logs with two roots for one size: a proof of a lie',
      head_unlinked: 'logs that do not continue what another site was shown',
      cosignature_refused: 'signatures of witnesses that do not hold',
      evidence_kept: 'proofs that another site lied',
      evidence_against_us: 'proofs against this site: its key may be stolen',
      'evidence_refused_…': 'documents that prove nothing, by reason',
      'evidence_false_from_…': 'the same by the site that sent them',
      evidence_full: 'proofs beyond those that are kept',
      'evidence_not_said_…': "statements about a proof that this site's own ledger refused",
    },
  },
  {
    about: 'Members and offers',
    counters: {
      'offer_…': 'offers that were refused',
      member_refused: 'members that were refused',
      'join_…': 'joins that were refused',
      'operator_…': "requests of this site's operators",
      operator_refused: 'requests of operators that made no sense',
      message_malformed: 'messages that cannot be read',
      timer_unknown: 'timers of another version of the program',
    },
  },
  {
    about: 'The network',
    counters: {
      dials: 'connections that this node tried to open',
      dialsFailed: 'those that failed',
      linksMade: 'links to other sites that came up',
      linksEnded: 'links that ended',
      linksOfTwoCopies: 'links of a site that runs twice: its data directory was copied',
      linksLetGo: 'links on demand that were closed because nobody used them',
      peersFoundDead: 'links that were closed because the other side was silent',
      heartbeatsSent: 'heartbeats',
      connectionsIdleClosed: 'connections that were closed because nothing used them',
      messagesSent: 'messages that were sent',
      messagesReceived: 'messages that came',
      messageBytesSent: 'their bytes',
      messageBytesReceived: 'their bytes',
      messagesRefusedFull: 'messages that were not sent, because too many waited',
      framesMalformed: 'links that were closed because what came cannot be read',
      streamsRefused: 'streams of sites that are no members',
      requestsSent: 'requests to other sites',
      requestsReceived: 'requests of other sites',
      requestsFailed: 'requests to other sites that failed',
      fetchesSent: 'files and ledgers that this node asked for',
      fetchesReceived: 'files and ledgers that others asked for',
      fetchesServed: 'those that were sent whole',
      fetchesFailed: 'those that could not be sent',
      fetchBytesServed: 'bytes of files that were sent',
      fetchBytesReceived: 'bytes of files that came',
      channelsServed: 'large files that were sent on a connection of their own',
      channelsFailed: 'such connections that could not be opened',
      fetchKeepAlives: 'signs of life while a file was not ready yet',
      fetchesOnMessageConnection: 'files on the connection of messages, as no other came up',
      gossipSent: 'copies of gossip that were sent',
      gossipSendFailed: 'gossip that could not be sent',
      gossipStreamsMended: 'streams for gossip that had ended and were opened again',
      gossipTooLarge: 'gossip beyond its size',
      gossipRateLimited: 'gossip of a member that sent too much',
      gossipFloods: 'connections of gossip that sent too many bytes',
      gossipFromStrangers: 'gossip whose author is no known member',
      joinsReceived: 'requests to join',
      joinsRateLimited: 'requests to join beyond the rate',
    },
  },
]

export const countersAbout =
  "'gridnode version --json' has them under node.counters, since the " +
  'start of the node.\nIn place of … stands a reason.'

/** All counters, for a terminal. */
export function countersHelp(): string {
  const groups = counterGroups.map(({ about, counters }) => {
    const lines = Object.entries(counters).map(
      ([name, counts]) => `  ${name.padEnd(28)}${counts}\n`,
    )
    return `${about}\n\n${lines.join('')}`
  })
  return `Counters\n\n${countersAbout}\n\n${groups.join('\n')}`
}
