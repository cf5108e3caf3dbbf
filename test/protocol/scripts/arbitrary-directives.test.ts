// Tests the directive parser with generated scripts.

import { readDirectives } from '../../../protocol/scripts/directives.ts'
import { assert, suite } from '../../harness.ts'
import { always, fc } from '../../property.ts'

const anything = suite('fuzzing of the directive parser')

anything(
  'arbitrary input is parsed or rejected deterministically, without an exception',
  async () => {
    const piece = fc.constantFrom(
      '#SBATCH ',
      '#GRID ',
      '#PBS -N x',
      '--',
      '-',
      '=',
      '"',
      "'",
      '\\',
      '#',
      ' ',
      '\t',
      'mem',
      'array',
      'time',
      'cores',
      'in',
      'c',
      't',
      '4',
      '0-9:2%3',
      ':',
      '%',
      '[',
      ']',
      ',',
      'G',
      '\0',
      '\u2028',
      '__proto__',
      'constructor',
      '\n',
      'echo',
      '\ud800',
      '-1',
      '99999999999999999999',
    )
    await always(
      fc.property(fc.array(piece, { maxLength: 60 }), (pieces) => {
        const text = `#!/bin/sh\n${pieces.join('')}\n`
        const once = readDirectives(text)
        assert.equal(readDirectives(text), once)
        if (!once.ok) assert.ok(once.refusal.faults.length > 0)
      }),
      { numRuns: 2_000 },
    )
  },
)
