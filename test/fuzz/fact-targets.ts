// Fuzzes the parsers of a home's names for nodes, and of a survey's report.

import { additionsIn, probedNode } from '../../node/host/facts/survey.ts'
import { parseReport } from '../../node/host/probe/script.ts'
import { shaped } from '../../protocol/base/shape.ts'
import { gpuTypeOf, gpuTypeWord } from '../../protocol/rules/jobs/platform/gpu-types.ts'
import { gpuNamed, parseMeaning } from '../../protocol/rules/jobs/platform/hardware-names.ts'
import { additionShape, isValidAddition } from '../../protocol/rules/jobs/platform/home-facts.ts'
import { parseExpression } from '../../protocol/scripts/node-facts.ts'
import { requireThat } from './require-that.ts'
import type { Target } from './target.ts'

export const factTargets: readonly Target[] = [
  {
    name: 'home-facts',
    cost: 1,
    seeds: () => [
      '(haswell|broadwell)&[ib|opa],gpu',
      'NVIDIA A100-SXM4-80GB',
      'skylake sha_ni gpu:v100-32gb',
      'scheduler_node n1\ncpu_flags : avx\ngpu_hardware Tesla V100, 16160\nvariable A=b\ndirectory A xfs 0\n',
    ],
    check(input) {
      const report = parseReport(input)
      for (const gpu of [gpuNamed(input), parseMeaning(input)?.gpu, probedNode(report)?.gpu]) {
        if (gpu) requireThat(!!gpuTypeOf(gpuTypeWord({ ...gpu, type: 'a' })), 'a GPU can be stated')
      }
      requireThat((parseExpression(input)?.length ?? 0) <= 128, 'the alternatives are bounded')
      for (const { name, kind, value } of additionsIn([report, report], []) ?? []) {
        const one = { name, kind, value }
        requireThat(shaped(additionShape, one).ok && isValidAddition(one), 'a job can state it')
      }
    },
  },
]
