// Tests the CPU features that the directives of each scheduler request.

import { readDirectives } from '../../../protocol/scripts/directives.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('CPU features in directives')

t(
  '[PLATFORM-4] a constraint of only CPU features, such as avx2, becomes a portable requirement; ib does not',
  () => {
    for (const [directive, features] of [
      ['#SBATCH -C avx2', 'avx2'],
      ['#SBATCH --constraint="FMA&(avx2|AVX-512)"', 'fma avx2|avx512f'],
      ['#SBATCH -C avx2&ib\n#GRID --require true', 'avx2'],
      ['#PBS -l select=1:ncpus=1:cpu_flag=avx2:fma=true', 'avx2 fma'],
      ['#PBS -l nodes=1:ppn=2:avx2', 'avx2'],
      ['#PBS -l feature=sse4.2', 'sse4_2'],
      ['#$ -l avx2,fma=1', 'avx2 fma'],
      ['#BSUB -R "select[avx2 && fma]"', 'avx2 fma'],
      ['#SBATCH -C avx2&ib', undefined],
      ['#SBATCH -C avx2|haswell', undefined],
      ['#$ -l avx2=false', undefined],
    ] as const) {
      const read = readDirectives(`#!/bin/sh\n${directive}\ntrue\n`)
      assert.equal(
        read.ok && !read.value.options.nodeSelection && read.value.options.cpuFeatures?.join(' '),
        features ?? false,
        directive,
      )
    }
  },
)
