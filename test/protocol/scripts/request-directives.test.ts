// Tests that recommended directives and options, when parsed, yield the recommended request.

import { readDirectives } from '../../../protocol/scripts/directives.ts'
import { sizeOf } from '../../../protocol/scripts/job-document.ts'
import { directiveLines } from '../../../protocol/scripts/options/request-directives.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('directives for a changed request')

function parse(lines: readonly string[]) {
  const script = `#!/bin/sh\n${lines.join('\n')}\ntrue\n`
  const read = readDirectives(script)
  assert.ok(read.ok, JSON.stringify([lines, !read.ok && read.refusal.faults]))
  const { options, dialect } = read.value
  return { script, ...(dialect && { dialect }), ...sizeOf(options), time: options.walltimeSeconds }
}

const originals = [
  ['#GRID --cores 8', '--cores 2'],
  ['#SBATCH -n 1 -c 8 --mem=8G', '--cpus-per-task=2'],
  ['#SBATCH -n8 --mem-per-cpu=1G', '--ntasks=2'],
  ['#SBATCH --ntasks-per-node 16 --mem-per-cpu=1G', '--mem-per-cpu=768M'],
  ['#PBS -l select=1:ncpus=8:mpiprocs=8:mem=8gb:ngpus=1', 'mpiprocs=2:ngpus=1'],
  ['#PBS -l nodes=1:ppn=8,pmem=1gb', 'pmem=768mb'],
  ['#PBS -l ncpus=8,mem=8gb', '-l ncpus=2'],
  ['#BSUB -n 8 -M 8GB', '-M 1536MB'],
  ['#$ -pe threads 8 -l mem_free=1G', '-pe threads 2\n#$ -l mem_free=768M'],
] as const

for (const [original, spelling] of originals) {
  t(`replaces ${original}`, () => {
    const change = { cores: 2, memoryMib: 1_536, walltimeSeconds: 90_300 }
    const { script, cores, memory_mib, time } = parse(directiveLines(change, parse([original])))
    assert.equal({ cores, memoryMib: memory_mib, walltimeSeconds: time }, change)
    assert.match(script, spelling)
  })
}

t('fewer cores for a hybrid program reduce its threads, and keep its processes', () => {
  assert.equal(directiveLines({ cores: 8, memoryMib: 1_024 }, parse(['#SBATCH -N1 -n 2 -c 16'])), [
    '#SBATCH --ntasks=2',
    '#SBATCH --cpus-per-task=4',
    '#SBATCH --mem=1G',
  ])
})

t('more memory for a job on several nodes keeps its layout', () => {
  const lines = directiveLines({ memoryMib: 4_096 }, parse(['#PBS -l select=3:ncpus=4:mem=2gb']))
  assert.equal(parse(lines).chunks, [{ nodes: 3, cores: 4, gpus: 0, memory_mib: 4_096 }])
})
