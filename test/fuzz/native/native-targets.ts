// Fuzzes the listings from which the state of users' own jobs is read, and Slurm's dependencies.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { sbatchArguments } from '../../../cli/agent/overflow/job-request.ts'
import { parsePartitions } from '../../../cli/agent/overflow/partitions.ts'
import { commentWith, parseJobs } from '../../../node/overflow/slurm-job.ts'
import { SchedulerFailure } from '../../../node/scheduler/driver.ts'
import { parseJobs as parseLsfJobs } from '../../../node/scheduler/lsf/job-blocks.ts'
import { htcondorListed } from '../../../node/scheduler/native/htcondor.ts'
import { lsfTerms } from '../../../node/scheduler/native/lsf-conditions.ts'
import { lsfListed, mayName } from '../../../node/scheduler/native/lsf.ts'
import type { ListedRow } from '../../../node/scheduler/native/native-dialect.ts'
import { pbsConditions } from '../../../node/scheduler/native/pbs-dependents.ts'
import { dependentIn, pbsListed } from '../../../node/scheduler/native/pbs.ts'
import { proxyStates } from '../../../node/scheduler/native/slurm-proxies.ts'
import { parseHistory, parseLog, parseQueue } from '../../../node/scheduler/native/slurm.ts'
import { torqueListed } from '../../../node/scheduler/native/torque.ts'
import { parsePbsJson } from '../../../node/scheduler/pbs/output.ts'
import { parseData } from '../../../node/scheduler/pbs/torque-output.ts'
import { overflowStaysShape } from '../../../protocol/api/stays.ts'
import { decode } from '../../../protocol/base/encoding.ts'
import { shaped, unshape } from '../../../protocol/base/shape.ts'
import { stayTexts } from '../../../protocol/handling/stay-causes.ts'
import {
  nativeRowShape,
  nativeUpdateShape,
} from '../../../protocol/rules/jobs/native/native-job.ts'
import { afterParent } from '../../../protocol/rules/jobs/native/slurm-dependencies.ts'
import { slurmRecord } from '../../node/overflow/slurm-record.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

const now = Date.parse('2026-11-21T00:00Z')

function fixture(path: string): string {
  return readFileSync(join(import.meta.dirname, '../../fixtures', path), 'utf8')
}

function listing(
  name: string,
  seeds: () => string[],
  parse: (input: string) => readonly ListedRow[],
): Target {
  return {
    name: `users' jobs in ${name}`,
    cost: 10,
    seeds,
    check(input) {
      try {
        for (const { row } of parse(input)) {
          const { ok } = shaped(nativeRowShape, unshape(row))
          requireThat(ok, `a row that the daemon accepts: ${JSON.stringify(row).slice(0, 300)}`)
        }
      } catch (error) {
        if (!(error instanceof SchedulerFailure)) throw error
      }
    },
  }
}

export const nativeTargets: readonly Target[] = [
  listing(
    'squeue',
    () => [
      '12|N/A|ann|RUNNING|1795197600|1795197900|0|4294|n1|N/A|None|\n' +
        '15|N/A|ann|PENDING|1795197601|1795197901|0|4294||N/A|15|Resources|\n' +
        '13|2|ann|PENDING|N/A|N/A|0|0||N/A|JobHeldUser|\n' +
        '14|N/A|bob|FAILED|1795197600|1795197605|768|1|n2|0|NonZeroExitCode|\n',
    ],
    parseQueue,
  ),
  listing(
    "Slurm's accounting",
    () => [
      '12_3|ann|FAILED|3:0|1795197600|1795197605|n1|00:01.250|\n' +
        '12_3.batch||FAILED|3:0|1795197600|1795197605|n1|00:01.250|4096000\n' +
        '12_[4-9%2]|ann|CANCELLED by 1000|0:0|None|1795197605|None assigned|00:00:00|\n',
      fixture('slurm/jobcomp.txt'),
    ],
    (input) => [...parseHistory(input), ...parseLog(input)],
  ),
  listing(
    'PBS',
    () => ['', '-x', '-no-history'].map((one) => fixture(`openpbs/qstat${one}-23.06.json`)),
    (input) => pbsListed(parsePbsJson(input, 'Jobs') ?? []),
  ),
  listing(
    'Torque',
    () => [fixture('torque/qstat-6.1.xml')],
    (input) => torqueListed(parseData(input, 'Job') ?? []),
  ),
  listing(
    'LSF',
    () => [
      fixture('lsf/bjobs-10.1.txt'),
      fixture('lsf/bhist-10.1.txt'),
      ...fixture('lsf/volclava-2.2.txt').split(/^-{78}$/m),
    ],
    (input) => lsfListed(parseLsfJobs(input, now), now),
  ),
  listing(
    'HTCondor',
    () =>
      ['"GridnodeBegin":1995197600', '"LastRejMatchTime":1'].map((one) =>
        fixture('htcondor/condor_q-23.json').replaceAll(
          '"ProcId"',
          `"Owner":"ann","GridnodeTask":3,${one},"ProcId"`,
        ),
      ),
    (input) => htcondorListed(input, now),
  ),
  {
    name: "Slurm's record of a forwarded job",
    cost: 2,
    seeds: () => [slurmRecord({}) + slurmRecord({ 'tres-per-node': 'gres/gpu:a:2', Comment: 'a' })],
    check(input) {
      parsePartitions(`PartitionName=a DefaultTime=${input}`, input)
      for (const job of parseJobs(input)) {
        const args = sbatchArguments(job, { SLURM_EXPORT_ENV: job.fields.Comment })
        requireThat(
          args.every((one) => one.startsWith('--')),
          'only options',
        )
        const once = commentWith(job.fields.Comment, 'a')
        requireThat(commentWith(once, 'a') === once, 'a comment that does not grow')
      }
    },
  },
  listing(
    'the proxy partition',
    () => ['1|RUNNING|grid\n2|PENDING|a,grid\n'],
    (input) => {
      requireThat(proxyStates(input, [{ id: 1, partition: 'grid' }]).length === 1, 'one state')
      return []
    },
  ),
  {
    name: "reports of a job's owner",
    cost: 1,
    seeds: () => [
      '{"copy":{"defaulted":["memory"],"job":"x"},"withdraw":"stale"}',
      '{"leave":{"fence":0,"tasks":"1-3"},"signalled":1}',
      '{"copy":{"tasks_max":4},"leave":{"fence":2,"tasks":"7"}}',
      '{"checked":{"fails":{"detail":"x","reason":"invalid_run"},"is_sent":1,"miss":"x","task":2}}',
      '{"checked":{"fails":{"detail":"","reason":"results_not_applied"},"task":0}}',
      '{"checked":{"may_connect":1,"task":3}}',
      '{"unheld":"1-3","waits":"no site bids","withdraw":"unheld"}',
    ],
    check(input) {
      const value = decode(input, { bytesMax: 100_000 })
      const update = value.ok ? shaped(nativeUpdateShape, value.value) : value
      if (update.ok)
        requireThat(
          shaped(nativeUpdateShape, unshape(update.value)).ok,
          'a report that can be sent again',
        )
    },
  },
  {
    name: 'causes for which jobs stay',
    cost: 1,
    seeds: () => [
      '{"jobs":[{"cause":{"code":"cpu","subject":"avx2"},"cores":2,"id":7,"tasks":1,"user":"ada"}]}',
    ],
    check(input) {
      const value = decode(input, { bytesMax: 100_000 })
      const report = value.ok ? shaped(overflowStaysShape, value.value) : value
      for (const { cause } of report.ok ? report.value.jobs : [])
        requireThat(
          stayTexts.has(cause.code) && !/[^!-~]/.test(cause.subject ?? ''),
          'a cause that can be shown',
        )
    },
  },
  {
    name: 'dependencies on a job that has left',
    cost: 1,
    seeds: () => [
      'afterok:12_*(unfulfilled),singleton',
      'afternotok:12_3?afterany:13+5?12',
      'aftercorr:12:14',
      'beforeok:13.s@s',
      '(ended("a*") && 12[1-3]) && numdone(12,*)',
      'done(12[*]) && !exit("a*",>1)',
    ],
    check(input) {
      dependentIn(input)
      pbsConditions(input, '13.s')
      requireThat(!lsfTerms(input)?.some(({ job }) => job === ''), 'each term names a job')
      mayName(input, { id: 12, name: 'a' })
      const parent = { id: 12, unsuccessful: [[3, 3]] } as const
      const resolved = afterParent(input, parent)
      if (!resolved) return
      resolved.never([[1, 5]])
      requireThat(!afterParent(resolved.remaining, parent), 'no condition on the parent remains')
    },
  },
]
