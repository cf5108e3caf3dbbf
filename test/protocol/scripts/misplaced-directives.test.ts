// Tests that a directive in the wrong place or spelling is applied, reported or rejected.

import { readDirectives, type Directives } from '../../../protocol/scripts/directives.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('misplaced script directives')
const parse = (...lines: string[]) => readDirectives(['#!/bin/sh', ...lines, ''].join('\n'))
const read = (...lines: string[]): Directives => assert.accepted(parse(...lines))
const options = (...lines: string[]): Directives['options'] => read(...lines).options

t('[SCRIPT-2] #GRID may be indented, in lower case, or next to invisible characters', () => {
  for (const start of [' #GRID ', '\t#grid ', '#Grid ', '\u00a0#GRID\u00a0', '\u200b#GRID\u2009']) {
    const found = read(`${start}--place home`)
    assert.equal([found.options, found.ignored], [{ place: 'home' }, []])
  }
  assert.equal(options(' #grid-ask cores "Cores?" 4'), { cores: 4 })
})

t('[SCRIPT-2] a restriction that would be ignored is an error, and another option a note', () => {
  const late = ['set -e\n#GRID', 'true\n  #grid', 'cat <<E\n#!/bin/sh\nE\n#GRID']
  for (const start of ['# GRID', '#\u00a0grid', '#GIRD', '#!GRID', '#grid:', ...late]) {
    for (const option of [
      '--place home',
      '--cores 2 --sites=a.example',
      '--no-share x',
      '--budget 1',
    ]) {
      assert.match(
        assert.refused(parse(`${start} ${option}`), 'bad_script').faults[0]!.detail,
        'this restriction would not apply',
      )
    }
    assert.equal(read(`${start} --cores 2`).ignored.length, 1)
    assert.equal(read('#GRID --place home', `${start} --place any`).ignored.length, 1)
  }
  for (const start of ["cat >child.sh <<'E'", 'child = """#!/bin/sh']) {
    assert.equal(options(start, '#GRID --place home'), {})
  }
})

t('[SCRIPT-2] a line that its scheduler would skip is reported, but a comment is not', () => {
  const skipped = [
    ' #SBATCH -c 2',
    ' #GRID -c 2',
    '#sbatch -c 2',
    '#SBTACH -c 2',
    'true\n#SBATCH -c 2',
    '# PBS -N a',
    '#pbs -N a',
    'true\n#PBS -N a',
    '#bsub -J a',
    ' #$ -N a',
    '# $ -N a',
  ]
  for (const text of skipped)
    assert.equal([options(text), read(text).ignored.length], [{}, 1], text)
  for (const text of [' #PBS -N a', 'true\n # BSUB -J a', 'true\n#$ -N a']) {
    assert.equal([options(text).name, read(text).ignored], ['a', []], text)
  }
  const comments = [
    '##GRID --place home',
    '# sbatch --hold job.sh',
    '#grid-based',
    ' #grid -- the mesh',
    'true',
    '#sbatch -c 2 next.sh',
  ]
  assert.equal(read(...comments).ignored, [])
})
