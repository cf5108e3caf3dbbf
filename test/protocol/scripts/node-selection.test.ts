// Tests the node selections of each dialect, from the directive to the job's platform.

import { tasksOf, type JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { platformFrom } from '../../../protocol/rules/jobs/platform/job-platform.ts'
import { readDirectives } from '../../../protocol/scripts/directives.ts'
import { planSelection } from '../../../protocol/scripts/node-selection.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('node selection in directives')
const read = (lines: string) => readDirectives(`#!/bin/sh\n${lines}\ntrue\n`)

t(
  '[PLATFORM-6] node constraints are preserved for the host; malformed ones and reservations are rejected',
  () => {
    for (const [directive, expected] of [
      ['#SBATCH --constraint="V4|V5|V6|V9"', 'constraint V4|V5|V6|V9'],
      ['#SBATCH -w n[1-2] -x n3,n4', 'nodelist n[1-2]; exclude n3,n4'],
      ['#SBATCH --tmp=48g', 'tmp 48g'],
      ['#PBS -l select=1:ncpus=2:model=bro', 'chunk model=bro'],
      ['#PBS -l nodes=n01:ppn=2:bigmem', 'node n01; property bigmem'],
      ['#PBS -l arch=linux', 'resource arch=linux'],
      ['#BSUB -R "select[rh=8]" -m "a b"', 'hosts a b; select rh=8'],
      ['#BSUB -R "select[(a && b) || c]"', 'select (a && b) || c'],
      ['#$ -l arch=lx*,ib', 'complex arch=lx*; complex ib=TRUE'],
      ['#$ -q *@n1,*@n2', 'complex hostname=n1|n2'],
      ['#SBATCH -C "a)|(b"', false],
      ['#SBATCH -w ./hosts', false],
      ['#PBS -l advres=course', false],
      ['#PBS -l select=1:model=a+1:model=b', false],
      ['#$ -l qname=fast', false],
      ['#$ -ar 7', false],
    ] as const) {
      const parsed = read(directive)
      const nodeSelectors = (parsed.ok && parsed.value.options.nodeSelection) || []
      const stated = nodeSelectors.map(({ kind, value }) => ({ kind, value }))
      const received = platformFrom({ node_selectors: stated })?.node_selectors ?? []
      const words = received.map(({ kind, value }) => `${kind} ${value}`)
      assert.equal(
        parsed.ok && new Set(words),
        expected && new Set(expected.split('; ')),
        directive,
      )
    }
  },
)

t(
  '[PLATFORM-6] a job is invalid if its node constraints also request resources, a queue or a QOS',
  () => {
    const words = [
      'qos:high',
      'complex:h_rt=99',
      'complex:excl=true',
      'complex:a=b,q=c',
      'chunk:ncpus=9',
      'select:a] rusage[b=1',
      'hosts:-U',
    ]
    const isValid = (word: string): boolean => {
      const [kind, value] = word.split(':')
      const platform = { node_selectors: [{ kind, value }] }
      return tasksOf({ tasks: '0', environment: [], platform } as unknown as JobDocument).ok
    }
    assert.equal([words.filter(isValid), isValid('complex:arch=lx*')], [[], true])
  },
)

t(
  '[PLATFORM-6] node constraints apply only if the job may run at its home; otherwise they are ignored or refused',
  () => {
    for (const [lines, scheduler, expected] of [
      ['-C ib', 'slurm', 'applied'],
      ['-C ib', 'embedded', 'unapplied'],
      ['-C ib', 'none', 'rejected'],
      ['--gres=gpu:1,nvme:500', 'slurm', 'applied'],
      ['--gres=nvme:500\n#GRID --place remote', 'slurm', 'rejected'],
      ['--gres=shard:1', 'slurm', 'rejected'],
      ['-x n1', 'none', 'ignored'],
      ['-C ib\n#GRID --place remote', 'slurm', 'rejected'],
      ['-C ib\n#GRID --sites b.example', 'slurm', 'ignored'],
      ['-C ib\n#GRID --sites a.example,b.example', 'slurm', 'applied'],
      ['-C ib\n#GRID --require true', 'slurm', undefined],
    ] as const) {
      const parsed = read(`#SBATCH ${lines}`)
      const plan = parsed.ok
        ? planSelection(parsed.value.options, { site: 'a.example', scheduler })
        : parsed
      assert.equal(plan.ok ? plan.value?.kind : 'rejected', expected, `${lines} at ${scheduler}`)
    }
  },
)

t('a directive with invisible characters is parsed like one without them', () => {
  for (const line of [
    '#BSUB -R span[hosts=1]',
    '#SBATCH -c 2',
    '#PBS -l ncpus=2',
    '#$ -N a',
    '#GRID --cores 2',
  ]) {
    for (const pasted of [`${line}\u200b`, `\ufeff${line}`, line.replaceAll(' ', '\u00a0\u200b')]) {
      assert.equal(read(pasted), read(line), line)
    }
  }
})
