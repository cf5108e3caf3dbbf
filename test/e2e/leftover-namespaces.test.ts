// Tests that one test run never removes the network of another.

import { execFileSync } from 'node:child_process'
import { assert, suite } from '../harness.ts'
import { openStar, requireNamespaces } from './namespaces.ts'

const t = suite('the removal of leftover network namespaces')

t('spares a run in another PID namespace', (ctx) => {
  requireNamespaces(ctx)
  const [command = '', ...args] = openStar(ctx, ['a']).within('a')
  const otherRun = `const { openStar } = await import('${import.meta.dirname}/namespaces.ts')
    openStar({ after: (cleanup) => process.on('exit', cleanup) }, [])`
  execFileSync('unshare', ['--pid', '--fork', '--mount-proc', process.execPath, '-e', otherRun])
  assert.match(execFileSync(command, [...args, 'ip', 'link'], { encoding: 'utf8' }), 'line@')
})
