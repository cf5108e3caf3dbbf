// Tests that a directive in the wrong place or spelling is applied or reported.

import { readDirectives, type Directives } from '../../../protocol/scripts/directives.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('misplaced script directives')
const parse = (...lines: string[]) => readDirectives(['#!/bin/sh', ...lines, ''].join('\n'))
const read = (...lines: string[]): Directives => assert.accepted(parse(...lines))
const options = (...lines: string[]): Directives['options'] => read(...lines).options
const warnings = (text: string): string[] =>
  read(text).ignored.flatMap(({ why, isWarning }) => (isWarning ? why : []))

t('[SCRIPT-2] #GRID may be indented, in lower case, or next to invisible characters', () => {
  for (const start of [' #GRID ', '\t#grid ', '#Grid ', '\u00a0#GRID\u00a0', '\u200b#GRID\u2009']) {
    const found = read(`${start}--place home`)
    assert.equal(found.options, { place: 'home' })
  }
  assert.equal(options(' #grid-ask cores "Cores?" 4'), { cores: 4 })
})

t(
  '[SCRIPT-2] an indented or lowercase line gives a warning, and is a comment unless it is valid',
  () => {
    assert.equal(warnings('#GRID --array 1-3'), [])
    assert.match(warnings(' #GRID --array 1-3').join(), 'this line applies')
    for (const text of [
      '#grid --nx 100',
      ' #GRID --cores 2 --nx 1',
      "#grid --name it's",
      '#grid-ask me',
    ]) {
      assert.equal(options(text), {})
      assert.match(warnings(text).join(), 'is not a valid directive')
    }
    assert.refused(parse('#GRID --nx 100'), 'bad_script')
  },
)

t('[SCRIPT-2] a restriction that is ignored gives a warning, and another option a note', () => {
  const late = ['set -e\n#GRID', 'true\n  #grid', 'cat <<E\n#!/bin/sh\nE\n#GRID']
  for (const start of ['# GRID', '#\u00a0grid', '#GIRD', '#!GRID', '#grid:', ...late]) {
    for (const option of [
      '--place home',
      '--cores 2 --sites=a.example',
      '--no-share x',
      '--budget 1',
    ]) {
      assert.equal(options(`${start} ${option}`), {})
      assert.match(warnings(`${start} ${option}`).join(), 'write #GRID before the first command')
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
