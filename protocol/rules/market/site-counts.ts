// Summarizes the sites that did not win a round, by reason: `2 sites have too few cores`.

const phrases: Readonly<Record<string, readonly [one: string, many: string]>> = {
  placement: both('is', 'are', 'excluded by the job'),
  account: both('is', 'are', 'closed to this user'),
  unapproved: both('needs', 'need', "an administrator's approval"),
  cores: both('has', 'have', 'too few cores'),
  memory: both('has', 'have', 'too little memory'),
  gpus: both('has', 'have', 'too few GPUs'),
  nodes: both('has', 'have', 'too few nodes'),
  licences: both('has', 'have', 'too few licenses'),
  ability: both('lacks', 'lack', 'a required feature'),
  rejected: both('rejects', 'reject', 'the request'),
  walltime: both('allows', 'allow', 'less walltime'),
  requirements: both('does', 'do', 'not meet the requirement'),
  budget: both('costs', 'cost', 'more than the remaining budget'),
  credit: both('gives', 'give', 'too little credit'),
  busy: both('is', 'are', 'busy'),
  backlog: both('has', 'have', 'no free slot'),
  too_many_bids: both('is', 'are', 'in too many auctions'),
  spool: both('has', 'have', 'no space for the inputs'),
  draining: both('accepts', 'accept', 'no new tasks'),
  frozen: both('is', 'are', 'frozen'),
  unreachable: both('is', 'are', 'unreachable'),
  scheduler_unknown: both('gets', 'get', 'no response from the scheduler'),
  silent: both('did', 'did', 'not respond'),
  late: both('responded', 'responded', 'too late'),
  not_shortlisted: both('was', 'were', 'not shortlisted'),
  gave_back: both('has', 'have', 'returned tasks of this job'),
  declined: both('has', 'have', 'declined an award'),
  failing: both('is', 'are', 'avoided because tasks fail there'),
  withdrew: both('has', 'have', 'withdrawn a bid'),
  bid: both('has', 'have', 'bid without an award'),
  too_dear: both('is', 'are', 'too expensive'),
  too_late: both('is', 'are', 'too late'),
  slow_transfer: both('needs', 'need', 'too long to fetch the inputs'),
  too_many_sites: both('exceeds', 'exceed', '--max-sites'),
}

function both(one: string, many: string, rest: string): readonly [string, string] {
  return [`${one} ${rest}`, `${many} ${rest}`]
}

/** Formats the counts. A reason without a phrase is shown as its code. */
export function siteCountsText(counts: ReadonlyMap<string, number>): string {
  return [...counts]
    .map(([reason, count]) => {
      const [one, many] = Object.hasOwn(phrases, reason)
        ? phrases[reason]!
        : both('reports', 'report', reason)
      return count === 1 ? `1 site ${one}` : `${count} sites ${many}`
    })
    .join(', ')
}
