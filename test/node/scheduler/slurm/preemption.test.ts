// Tests the check of Slurm's preemption settings, and the detection of preempted jobs.

import { parseJobs as parseLsfJobs, rowOf } from '../../../../node/scheduler/lsf/job-blocks.ts'
import { parseJobs } from '../../../../node/scheduler/slurm/output.ts'
import { preemptionFault } from '../../../../node/scheduler/slurm/preemption.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('preemption by batch schedulers')

function faultWith(spare: string, type = 'preempt/partition_prio'): string {
  const settings = {
    config: `PreemptMode             = CANCEL\nPreemptType             = ${type}\n`,
    partitions:
      'PartitionName=main Default=YES GraceTime=0 PriorityTier=1 PreemptMode=CANCEL\n' +
      `PartitionName=spare Default=NO GraceTime=120 PriorityTier=0 PreemptMode=CANCEL ${spare}\n`,
    ownPartition: undefined,
  }
  return preemptionFault(settings, { queue: 'spare', noticeSeconds: 120 })?.text ?? 'none'
}

t(
  '[SPARE-5] reports Slurm settings that do not preempt, that suspend, or that give too little GraceTime',
  () => {
    assert.equal(faultWith(''), 'none')
    assert.equal(faultWith('PreemptMode=REQUEUE'), 'none')
    assert.equal(faultWith('GraceTime=0', 'preempt/qos'), 'none')
    assert.match(faultWith('GraceTime=119'), /GraceTime of partition spare/)
    assert.match(faultWith('PreemptMode=GANG,SUSPEND'), /has PreemptMode=GANG,SUSPEND/)
    assert.match(faultWith('PriorityTier=1'), /no higher PriorityTier/)
    assert.match(faultWith('', 'preempt/none'), /PreemptType is not set/)
  },
)

t('[SPARE-5] marks the jobs that Slurm or LSF has preempted', () => {
  const name = 'gn-00000000000000aa'
  const bySlurm = (state: string, preemptTime: string): boolean | undefined =>
    parseJobs(`7|N/A|${state}|${name}|10|20|0|None|1|n1|0:10|${preemptTime}|\n`)![0]!.preempted
  assert.equal(
    [bySlurm('RUNNING', 'N/A'), bySlurm('RUNNING', '15'), bySlurm('PREEMPTED', 'N/A')],
    [undefined, true, true],
  )
  const byLsf = (reason: string): boolean | undefined =>
    rowOf(
      parseLsfJobs(
        `Job <7>, User <a>\nFri Nov 20 18:00:04: Completed <exit>; ${reason}: x.\n`,
        0,
      )[0]!,
      '',
      0,
    ).preempted
  assert.equal([byLsf('TERM_PREEMPT'), byLsf('TERM_LOAD')], [true, undefined])
})
