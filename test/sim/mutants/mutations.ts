// Mutants: bugs injected into the source for one run, only in the memory of one worker. Each is a
// text edit, and an edit that no longer applies is an error. They measure how well the simulator
// detects bugs. finds.json lists the runs that detect them.

/** A text edit; `find` occurs exactly once in the file. */
export interface Edit {
  readonly file: string
  readonly find: string
  readonly replace: string
}

export interface Mutant {
  readonly name: string
  /** Description of the bug, shown in the table. */
  readonly says: string
  readonly edits: readonly Edit[]
}

export const mutants: readonly Mutant[] = [
  {
    name: 'send-before-sync',
    says: 'effects are performed before their batch is on the disk',
    edits: [
      {
        file: 'node/loop/loop.ts',
        find: '    writing = true\n',
        replace: '    writing = true\n    performAll(effects.splice(0))\n    if (stopped) return\n',
      },
    ],
  },
  {
    name: 'torn-batch',
    says: 'a batch reaches the disk in two halves',
    edits: [
      {
        file: 'node/loop/loop.ts',
        find: '    ports.commit([...writes.values()], (failure) => {\n',
        replace:
          '    const half = [...writes.values()].splice(writes.size >> 1)\n' +
          '    const commit: typeof ports.commit = (all, done) =>\n' +
          '      ports.commit(all.slice(0, all.length - half.length), (failure) =>\n' +
          '        failure ? done(failure) : ports.commit(half, done))\n' +
          '    commit([...writes.values()], (failure) => {\n',
      },
    ],
  },
  {
    name: 'ignore-points',
    says: 'jobs are served by age, whatever their points',
    edits: [
      {
        file: 'protocol/machine/home/queue/priority.ts',
        find: 'b.points - a.points || ',
        replace: '',
      },
    ],
  },
  {
    name: 'refill-out-of-turn',
    says: 'an array keeps its slots while a job with more points waits',
    edits: [
      {
        file: 'protocol/machine/home/queue/refill.ts',
        find: '.filter((one) => !yields(pass, jobClass, rank, one))',
        replace: '',
      },
    ],
  },
  {
    name: 'starve-wide',
    says: "a task that is wider than its user's share of a queue never enters it",
    edits: [
      {
        file: 'protocol/machine/home/queue/backlog.ts',
        find: 'Math.max(queued === 0 ? 1 : 0, fitting)',
        replace:
          'Math.max(task.cores === 1 && queued === 0 ? 1 : 0, task.cores === 1 ? fitting : 0)',
      },
    ],
  },
  {
    name: 'never-promote',
    says: 'a job stays behind jobs with more points, however long it waits',
    edits: [
      {
        file: 'protocol/machine/home/queue/priority.ts',
        find: 'if (agePoints === 0) return false',
        replace: 'return false',
      },
    ],
  },
  {
    name: 'ignore-usage',
    says: 'fair share does not affect the order of users',
    edits: [
      {
        file: 'protocol/machine/home/queue/priority.ts',
        find: 'rules.fairPoints === 0 ?',
        replace: 'true ?',
      },
    ],
  },
  {
    name: 'never-recall',
    says: 'a queued task stays at its host while another site is idle',
    edits: [
      {
        file: 'protocol/machine/home/queue/recall.ts',
        find: 'return [...found.values()]',
        replace: 'return []',
      },
    ],
  },
  {
    name: 'recall-running',
    says: 'a recalled task is requeued before its host has held it',
    edits: [
      {
        file: 'protocol/machine/home/queue/recalled-tasks.ts',
        find: 'isOver && isLate(tranche) ? open : heldIn(turn, tranche, open)',
        replace: 'open',
      },
    ],
  },
  {
    name: 'trust-the-clock',
    says: 'statements are dated by a clock that may have been set back',
    edits: [
      {
        file: 'protocol/rules/ledger/ledger.ts',
        find: '    at: Math.max(input.at, last.at, signer.notBeforeEpochMs ?? 0),\n',
        replace: '    at: input.at,\n',
      },
      {
        file: 'protocol/rules/ledger/entry.ts',
        find: '  if (at < last.at) return',
        replace: '  if (at < 0) return',
      },
    ],
  },
  {
    name: 'accept-a-gap',
    says: 'a statement is taken in although those before it are missing',
    edits: [
      {
        file: 'protocol/rules/ledger/entry.ts',
        find: '  if (n > last.n + 1) return',
        replace: '  if (n < 0) return',
      },
      {
        file: 'protocol/rules/ledger/entry.ts',
        find: '  if (prev !== last.sid) return',
        replace: '  if (n === last.n + 1 && prev !== last.sid) return',
      },
    ],
  },
  {
    name: 'skip-a-number',
    says: 'after a new connection one statement is not delivered',
    edits: [
      {
        file: 'protocol/machine/ledger/delivery.ts',
        find: '    let next = link.sentThrough + 1\n',
        replace: '    let next = link.sentThrough + (acked === 3 ? 2 : 1)\n',
      },
    ],
  },
  {
    name: 'deliver-before-heard',
    says: 'statements go out before the peer has said how far its copy goes',
    edits: [
      {
        file: 'protocol/machine/ledger/delivery.ts',
        find: '    const last = link.heard ? open : link.sentThrough\n',
        replace: '    const last = open\n',
      },
      {
        file: 'protocol/machine/links/readiness.ts',
        find: `  return turn.view.get('heardPeers', peer) ? undefined : { reason: 'not_heard' }\n`,
        replace: '  return undefined\n',
      },
    ],
  },
  {
    name: 'beyond-the-limit',
    says: 'what is held does not count against the credit limit',
    edits: [
      {
        file: 'protocol/rules/ledger/accounts.ts',
        find: 'clampMicrocredits(unboundedNet(owed, back) + owed.held)',
        replace: 'clampMicrocredits(unboundedNet(owed, back))',
      },
    ],
  },
  {
    name: 'pay-twice',
    says: 'what was accepted while tasks ran is posted once more with the final word',
    edits: [
      {
        file: 'protocol/rules/ledger/holds.ts',
        find: '  const moved = accepted - before.accepted\n',
        replace: '  const moved = accepted\n',
      },
    ],
  },
  {
    name: 'pay-before-results',
    says: 'a final claim is accepted while results are on their way',
    edits: [
      {
        file: 'protocol/machine/home/claims.ts',
        find: `  if (tranche.state.kind === 'live' && !hasAllResults(turn, tranche)) return\n`,
        replace: '',
      },
    ],
  },
  {
    name: 'accept-a-late-bid',
    says: 'a bid that comes after its auction was closed is ranked',
    edits: [
      {
        file: 'protocol/machine/home/auction.ts',
        find:
          `    if (auction.entries[from]?.kind === 'silent') ` +
          `setEntry(turn, key, from, { kind: 'late' })\n`,
        replace:
          `    const late = response.kind === 'bid' &&\n` +
          '      bidEntry(turn, documentOf(turn, auction.job), response, message)\n' +
          `    if (late) return setEntry(turn, key, from, late)\n`,
      },
    ],
  },
  {
    name: 'forget-a-lease',
    says: 'an unreachable host keeps its tasks forever',
    edits: [
      {
        file: 'protocol/machine/home/reports.ts',
        find: `  if (kind !== 'awarded' && kind !== 'live') return\n`,
        replace: `  if (kind !== 'awarded') return\n`,
      },
    ],
  },
  {
    name: 'renew-a-lapsed-lease',
    says: 'a report renews a lease that has run out',
    edits: [
      {
        file: 'protocol/machine/home/reports.ts',
        find: `  if (tranche.state.kind === 'lapsed' || tranche.state.kind === 'settled') {\n`,
        replace: `  if (tranche.state.kind === 'settled') {\n`,
      },
    ],
  },
  {
    name: 'adopt-nothing',
    says: 'a returning host is instructed to discard tasks that nothing has replaced',
    edits: [
      {
        file: 'protocol/machine/home/silence/adoption.ts',
        find: "  if (left.state.kind === 'lapsed' && needless.length < tasks.length) {",
        replace: "  return endAdoption(turn, id, 'host_gave_up')\n  if (false) {",
      },
    ],
  },
  {
    name: 'lease-from-the-answer',
    says: 'a host counts its lease from the ack instead of from the acknowledged report',
    edits: [
      {
        file: 'protocol/machine/host/tranches.ts',
        find: 'Math.max(tranche.leaseUntilEpochMs, tranche.sentEpochMs + ack.lease_seconds * 1000)',
        replace: 'turn.now + ack.lease_seconds * 1000',
      },
      {
        file: 'protocol/machine/host/heartbeat.ts',
        find: '  const leaseUntilEpochMs = at + lease_seconds * 1000\n',
        replace: '  const leaseUntilEpochMs = now + lease_seconds * 1000\n',
      },
    ],
  },
  {
    name: 'an-old-go-counts',
    says: 'a go that comes after a stop starts the work again',
    edits: [
      {
        file: 'protocol/machine/host/tranches.ts',
        find: '  return strictness[received] > strictness[known] ? received : known\n',
        replace: '  return received\n',
      },
    ],
  },
  {
    name: 'lose-an-intent',
    says: 'a submission in progress is not retried after a restart',
    edits: [
      {
        file: 'protocol/machine/host/tranches.ts',
        find:
          `      turn.effects.push({ kind: 'submitTranche', tranche: id })\n` +
          '      return resumeTasks',
        replace: '      return resumeTasks',
      },
    ],
  },
  {
    name: 'forget-results',
    says: 'a fetch of results in progress is not retried after a restart',
    edits: [
      {
        file: 'protocol/machine/restart.ts',
        find: `    if (task.state === 'returning') fetchResult(turn, task)\n`,
        replace: `    if (task.state === 'done') fetchResult(turn, task)\n`,
      },
    ],
  },
  {
    name: 'submit-under-another-tag',
    says: 'after a start a tranche is submitted under a name of the new process',
    edits: [
      {
        file: 'test/sim/site/effects.ts',
        find: '      tag: id,\n',
        replace:
          '      tag: (machine.process!.startedMs > 1_750_000_010_000\n' +
          `        ? 'f' + id.slice(1) : id) as TrancheId,\n`,
      },
    ],
  },
  {
    name: 'claim-what-never-ran',
    says: 'a host claims for every task of a tranche',
    edits: [
      {
        file: 'protocol/machine/host/claims.ts',
        find: '  const ran = chargeable(tasks)\n',
        replace: '  const ran = { ...chargeable(tasks), tasks: tranche.committed.tasks }\n',
      },
    ],
  },
  {
    name: 'claim-without-results',
    says: 'under a lease that has run out a host claims for what its home has not taken',
    edits: [
      {
        file: 'protocol/machine/host/claims.ts',
        find:
          `    if (tranche.directive === 'lapsed' && !rangesHave(tranche.taken, task)) ` +
          'continue\n',
        replace: '',
      },
    ],
  },
  {
    name: 'drop-a-timer',
    says: 'staging or submitting that has failed is not tried again',
    edits: [
      {
        file: 'protocol/machine/timers.ts',
        find: '      return onRetry(turn, name as TrancheId)\n',
        replace: '      return undefined\n',
      },
    ],
  },
  {
    name: 'keep-the-rest',
    says: 'what a hold did not cost stays reserved',
    edits: [
      {
        file: 'protocol/machine/home/tranches.ts',
        find: '(job.reserved - tranche.cap)',
        replace: '(job.reserved - paid)',
      },
    ],
  },
  {
    name: 'believe-anybody',
    says: 'reports are accepted from any sender',
    edits: [
      {
        file: 'protocol/machine/home/reports.ts',
        find: '  if (!before || before.host !== from) return unknown',
        replace: '  if (!before) return unknown',
      },
    ],
  },
  {
    name: 'forget-a-release',
    says: 'a task that was held and released stays held',
    edits: [
      {
        file: 'protocol/machine/home/requests.ts',
        find: "  change(turn, 'jobOrders', job.id, { held: subtractRanges(held, tasks) })\n",
        replace: "  change(turn, 'jobOrders', job.id, { held })\n",
      },
    ],
  },
  {
    name: 'order-twice',
    says: 'a duplicate control command is executed again',
    edits: [
      {
        file: 'protocol/machine/host/task-control.ts',
        find: '    if (one.n <= last || !fits',
        replace: '    if (!fits',
      },
    ],
  },
  {
    name: 'wait-for-nobody',
    says: 'a task is placed although its job waits for another',
    edits: [
      {
        file: 'protocol/machine/model/current-job.ts',
        find: '  const free = subtractRanges(commonRanges(tasks, control.ready), control.held)\n',
        replace: '  const free = subtractRanges(tasks, control.held)\n',
      },
    ],
  },
  {
    name: 'rent-too-many',
    says: 'a host rents out more than `rentals.cores`',
    edits: [
      {
        file: 'protocol/machine/host/rentals/availability.ts',
        find: 'coresOnly(rules.cores), search',
        replace: 'coresOnly(2 * rules.cores), search',
      },
    ],
  },
  {
    name: 'book-without-limit',
    says: 'a host ignores the core-hours that a home has already booked',
    edits: [
      {
        file: 'protocol/machine/host/rentals/availability.ts',
        find: '(max * 3_600 - booked) / each',
        replace: '(max * 3_600) / each',
      },
    ],
  },
  {
    name: 'rent-at-once',
    says: 'a contract loses the start of its rental',
    edits: [
      {
        file: 'protocol/machine/host/contracts.ts',
        find: '    ...rentalTerms(mine, terms.tasks_max),\n',
        replace: '',
      },
    ],
  },
  {
    name: 'keep-other-machines',
    says: 'the other machines stay booked when a rental falls through',
    edits: [
      {
        file: 'protocol/machine/home/rentals/progress.ts',
        find: '  stopTranches(turn, job)\n',
        replace: '',
      },
    ],
  },
  {
    name: 'grant-before-hold',
    says: 'a copy gets the right to run before its original is reported as held',
    edits: [
      {
        file: 'protocol/machine/home/copies/right-to-run.ts',
        find: '  if (hasOpenCommands(turn, known)) return race\n  const tranche',
        replace: '  const tranche',
      },
      {
        file: 'protocol/machine/home/copies/right-to-run.ts',
        find: " && known.report?.halt === 'held'",
        replace: '',
      },
    ],
  },
  {
    name: 'reserve-every-copy',
    says: 'each copy reserves its own cost',
    edits: [
      {
        file: 'protocol/machine/home/copies/races.ts',
        find: 'copy === highest ? copy : reserve(turn, copy, 0n)',
        replace: 'copy === highest ? copy : reserve(turn, copy, copy.taskCap)',
      },
    ],
  },
  {
    name: 'spare-price-for-all',
    says: 'a job that is not interruptible gets the interruptible price',
    edits: [
      {
        file: 'protocol/rules/market/prices.ts',
        find: 'return interruptible === true && row.for',
        replace: 'return row.for',
      },
    ],
  },
]

/** Returns the edited source. Throws unless `find` occurs exactly once. */
export function edited(source: string, { file, find, replace }: Edit): string {
  const parts = source.split(find)
  if (parts.length !== 2) {
    throw new Error(`${file} has ${parts.length - 1} times, not once: ${find.trim()}`)
  }
  return parts.join(replace)
}
