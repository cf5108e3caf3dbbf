// Tests which results of a host become outputs of a TES task, and at which URLs.

import { findOutputs } from '../../../cli/tes/deliver-outputs.ts'
import { urlBelow } from '../../../cli/tes/storage.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('outputs of TES tasks')

const task = {
  executors: [{ image: 'tools', command: ['true'] }],
  outputs: [
    { path: '/step/run_*.txt', path_prefix: '/step/run_', url: '/results' },
    { path: '/step/*', path_prefix: '/step', url: '/results' },
  ],
}

function placesOf(path: string): string[] {
  const file = { path: `results/outputs/${path}`, sizeBytes: 1, executable: false, digest: '' }
  const found = findOutputs({ task }, { files: [file], directories: [] })
  return found.flatMap(({ entries }) => entries.map(({ below }) => below))
}

t('a result that matches no declared output is rejected', () => {
  assert.equal(['0/step/run_7.txt', '1/step/tree/.hidden'].flatMap(placesOf), [
    '7.txt',
    'tree/.hidden',
  ])
  for (const path of ['0/step/run_7.sh', '0/step/run_.txt/../../x', '1/step/.bashrc', '1/x', '2']) {
    assert.throws(() => placesOf(path), /not an output/)
  }
})

t('the name of a file is encoded as its URL requires', () => {
  const urls = ['/a', 's3://b/c?/', 'file:///a/', 'https://dav.example/a?key=1']
  assert.equal(
    urls.map((url) => urlBelow(url, 'x/1 $&')),
    [
      '/a/x/1 $&',
      's3://b/c?/x/1 $&',
      'file:///a/x/1%20%24%26',
      'https://dav.example/a/x/1%20%24%26?key=1',
    ],
  )
})
