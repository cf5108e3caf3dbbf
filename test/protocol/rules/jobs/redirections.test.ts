// Tests which files the job of a released client is found to append to or to overwrite.

import { parseLookups } from '../../../../protocol/rules/jobs/data/lookups.ts'
import {
  redirectionsOf,
  withRecordedAppends,
} from '../../../../protocol/rules/jobs/redirections.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('output redirections in job scripts')

t('[INHERIT-7] a file is classified as appended to only if >> or tee -a names it', () => {
  for (const [script, path, expected] of [
    ['echo x >>t.csv', 'run/t.csv', 'append'],
    ['echo x 2>> "$PWD/logs/a b"', 'logs/a b', 'append'],
    ['echo x >>logs/a', 'other/a', undefined],
    ['echo x | tee -a t.csv', 't.csv', 'append'],
    ['echo x | tee t.csv', 't.csv', 'overwrite'],
    ['out=t.csv\necho x >>${out}', 't.csv', 'append'],
    ['echo x >>"$1"; echo y >>$LOG', 'argument', 'append'],
    ['echo x >>"$1"; echo y >>$LOG', 'variable', 'append'],
    ['echo x >>$unknown', 't.csv', undefined],
    ['echo x >>log-$(date +%F).txt', 'log-1.txt', 'append'],
    ['echo x >>t.csv; echo y >$name.csv', 't.csv', 'append'],
    ['echo id >t.csv; echo x >>t.csv', 't.csv', 'overwrite'],
    ['[ -f t.csv ] || echo id >t.csv; echo x >>t.csv', 't.csv', 'header'],
    ['# echo x >>t.csv', 't.csv', undefined],
  ] as const) {
    const environment = [{ name: 'LOG', value: '/home/ada/variable' }]
    const found = redirectionsOf({ script, args: ['argument'], environment })(path)
    assert.equal([script, found], [script, expected])
  }
})

t(
  '[INHERIT-7] redirections in helper scripts are detected along with those of the job script',
  () => {
    const value = 'test -e "t.csv"; > "t.csv"; >> "t.csv"; >> "/data/log-${?}.txt"; > "table"'
    const environment = [{ name: redirectionsVariable, value }]
    const found = redirectionsOf({ script: './a; echo 1 >>table', args: ['argument'], environment })
    assert.equal(['t.csv', 'data/log-1.txt', 'table', 'argument'].map(found), [
      'header',
      'append',
      'overwrite',
      undefined,
    ])
  },
)

t('[INHERIT-7] the rows after a stated header are joined, unless the task read the file', () => {
  // The record shows an append to the task's own new file as a write.
  for (const [stated, uses, expected] of [
    ['header', ['missing', 'written'], 'header'],
    ['header', ['appended'], 'header'],
    ['header', ['written', 'opened'], undefined],
    ['append', ['missing', 'written'], undefined],
  ] as const) {
    const record = parseLookups(`full /\n${uses.map((use) => `${use} /job/t.csv\n`).join('')}`)
    const found = withRecordedAppends(() => stated, record, '/job')('t.csv')
    assert.equal(found, expected, `${stated}: ${uses.join()}`)
  }
})
