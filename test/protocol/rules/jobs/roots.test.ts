// Tests the validation of a job's roots, and the mapping between their paths and the job's tree.

import {
  isDiscarded,
  rebased,
  rootsError,
  type Roots,
} from '../../../../protocol/rules/jobs/roots.ts'
import { assert, suite } from '../../../harness.ts'
import { layerAt, withRoots } from './roots-sample.ts'

const t = suite('job paths outside the submission directory')
const { seen_at: seenAt, roots } = withRoots
const original = (path: string) => ({ in_place: [{ path, kind: 'directory' as const }] })

function errorOf(change: Partial<Roots>, place = 'home'): string | undefined {
  return rootsError({ seen_at: seenAt, roots: { ...roots, ...change }, place })
}

t(
  '[ROOT-2] layers are rejected for a container job, and in-place paths for a job that may run remotely',
  () => {
    assert.equal(
      [errorOf({}, 'anywhere'), errorOf(original('/lustre/ada/big'))],
      [undefined, undefined],
    )
    assert.equal(rootsError({ roots, place: 'home' }), 'roots require seen_at')
    assert.equal(
      rootsError({ ...withRoots, place: 'home', data: { image: {} } }),
      'a job in an image can have only writable roots',
    )
    const writable = { seen_at: seenAt, roots: { ...roots, layers: [], links: [] } }
    assert.equal(rootsError({ ...writable, place: 'home', data: { image: {} } }), undefined)
    assert.equal(errorOf(original('/big'), 'anywhere'), 'in_place requires the place home')
  },
)

t('[ROOT-2] a malformed, reserved or system path is rejected in every path field', () => {
  const paths = [
    '',
    '/',
    'a',
    '/a/',
    '/a//b',
    '/a/../etc',
    '/a/.',
    '/a\0',
    '/etc',
    '/usr/lib',
    '/proc/1',
    '/tmp',
    '/var/tmp',
    '/a/.gridnode',
    '/a/.gridnode-roots/b',
  ]
  for (const path of paths) {
    for (const change of [
      { home: path },
      { hidden: [path] },
      { directories: ['/home/ada', path] },
      { layers: [layerAt(path)] },
      { links: [{ path, target: '/lustre/ada' }] },
      original(path),
    ]) {
      assert.equal(errorOf(change), `invalid root ${JSON.stringify(path)}`)
    }
  }
})

t('[ROOT-2] duplicate, nested or overlong paths are rejected', () => {
  const misplaced = 'a root is below a file or a link, or a link is inside a root'
  const long = Array.from({ length: 100 }, (_, at) => layerAt(`/${at}/${'x'.repeat(200)}`))
  const cases: readonly (readonly [Partial<Roots>, string])[] = [
    [{ layers: long }, 'the paths of the roots are too long'],
    [{ layers: [layerAt('/lustre/ada')] }, 'two roots have the same path'],
    [{ home: '/home/bob' }, 'the home directory is in no root'],
    [{ directories: ['/home/ada', '/home/ada/b'] }, 'writable roots are nested'],
    [{ directories: ['/home/ada', `${seenAt}/b`] }, 'writable roots are nested'],
    [{ layers: [layerAt('/lustre')] }, 'a writable root is inside a layer'],
    [original('/lustre'), 'a writable root is inside a layer'],
    [original(`${seenAt}/ref`), 'a root is inside a path that is used in place'],
    [{ layers: [layerAt('/f', 'file'), layerAt('/f/g')] }, misplaced],
    [{ layers: [layerAt('/scratch/ada/env')] }, misplaced],
    [{ links: [{ path: '/home/ada/l', target: '/lustre/ada' }] }, misplaced],
    [{ links: [{ path: '/l', target: '/etc' }] }, misplaced],
  ]
  for (const [change, error] of cases) assert.equal(errorOf(change), error)
})

t('mounted inputs and the caches that programs derive again are not collected as results', () => {
  const home = '.gridnode-roots/home/ada'
  const discarded = [
    `${home}/run`,
    `${home}/run/a`,
    `${home}/env`,
    'ref/a.fa',
    `${home}/.cache/pip/a`,
  ]
  const kept = [
    'a',
    '.hidden',
    '.gridnode-roots',
    `${home}/a/.b`,
    `${home}/.local`,
    `${home}/.store/a.dat`,
    `${home}/.cache/tracker/runs.csv`,
    `${home}/.cache/pipeline`,
    `${home}/.m2/repository/a`,
    `${home}/.keras/datasets/a`,
    `${home}/.local/out/a`,
    `${home}/.bashrc`,
  ]
  assert.equal(
    [...discarded, ...kept].filter((path) => isDiscarded(seenAt, roots, path)),
    discarded,
  )
  assert.equal(isDiscarded('/home/ada', roots, '.cache/pip'), true)
  assert.equal(isDiscarded('/home/ada/.work', roots, 'a'), false)
})

t(
  '[INHERIT-7] inherited files keep their absolute paths if the child job has another submission directory',
  () => {
    const fileAt = (path: string) => ({ path, executable: 0 as const, sizeBytes: 0, chunks: [] })
    const tree = {
      files: ['a', '.gridnode-roots/lustre/ada/b', '.gridnode-roots/other/c'].map(fileAt),
      directories: ['d', '.gridnode-roots/lustre/ada'],
      links: [{ path: 'l', target: 'a' }],
    }
    const moved = '.gridnode-roots/home/ada/run'
    assert.equal(
      rebased(tree, withRoots, { seen_at: '/lustre/ada', roots: { directories: ['/home/ada'] } }),
      {
        files: [`${moved}/a`, 'b'].map(fileAt),
        directories: [`${moved}/d`],
        links: [{ path: `${moved}/l`, target: 'a' }],
      },
    )
  },
)

t('[INHERIT-7] inherited deletions keep their absolute paths', () => {
  const changes = { complete: true, deleted: ['a', '.gridnode-roots/lustre/ada/b'] }
  const child = { seen_at: '/lustre/ada', roots: { directories: ['/home/ada'] } }
  assert.equal(rebased({ files: [], directories: [], changes }, withRoots, child).changes, {
    complete: true,
    deleted: ['.gridnode-roots/home/ada/run/a', 'b'],
  })
})
