// Tests that a dependent job receives the directory as its parent left it, with results that the
// host's own code has collected.

import { storeTree } from '../../../node/staging/stored-tree.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import { conflictCopyNames, openInheritance } from '../../../protocol/rules/jobs/inherit.ts'
import {
  pathErrorOf,
  withoutLinkCopies,
  type Manifest,
} from '../../../protocol/rules/jobs/manifest.ts'
import { parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { openHost } from '../host/task-rig.ts'

const t = suite('deletions and changes of type in a dependent job')
const job = '00000000ffff' as JobId
const outputs = assert.accepted(parseOutputPatterns(['**']))
const kinds = [
  ':',
  'echo x >$p',
  'mkdir $p',
  'mkdir -p $p/e; echo y >$p/f; ln -s f $p/l',
  'ln -s file $p',
  'ln -s directory $p',
  'ln -s nowhere $p',
]
const pairs = kinds.flatMap((from, i) => kinds.map((to, j) => ({ from, to, name: `p${i}${j}` })))
const setup = [
  'mkdir directory; echo z | tee file >directory/g',
  ...pairs.map(({ name, from }) => `p=${name}; ${from}`),
].join('\n')
const change = pairs.map(({ name, to }) => `p=${name}; rm -rf $p; ${to}`).join('\n')

function entriesOf(manifest: Manifest): string[] {
  const { files, directories, links = [] } = withoutLinkCopies(manifest)
  return [
    ...files.map(({ path, chunks }) => `${path} ${chunks.join()}`),
    ...directories,
    ...links.map(({ path, target }) => `${path} -> ${target}`),
  ]
}

async function openChain(ctx: Context) {
  const {
    run,
    store,
    sent: { manifest: sent },
  } = await openHost(ctx, setup)
  const next = async (given: Manifest, command: string) => {
    const inputs = { tree: await storeTree(store, given, 'job'), bytes: 1e6 }
    const { manifest: left } = await run(command, { tranche: { inputs } })
    const inheritance = openInheritance()
    inheritance.add({ job, outputs, sent, given, past: [], left })
    return { left, inherited: assert.accepted(inheritance.over(sent)).manifest }
  }
  return { sent, next }
}

t(
  '[INHERIT-1] every change between files, directories and links passes along a chain',
  async (ctx) => {
    const { sent, next } = await openChain(ctx)
    const { left, inherited } = await next(sent, change)
    assert.equal(entriesOf(inherited), entriesOf(left))
    assert.equal(entriesOf((await next(inherited, ':')).inherited), entriesOf(left))
  },
)

t('[INHERIT-1] an incomplete parent deletes no file, also by replacing it', async (ctx) => {
  const { sent, next } = await openChain(ctx)
  const { inherited } = await next(sent, `${change}; touch $'\\r'`)
  const kept = new Set(withoutLinkCopies(inherited).files.map(({ path }) => path))
  assert.equal(
    withoutLinkCopies(sent).files.filter(({ path }) => !kept.has(path)),
    [],
  )
  assert.ok(kept.has('p43/f') && !kept.has('p43'), 'a directory replaces a link and its copy')
  assert.equal(entriesOf((await next(inherited, ':')).left), entriesOf(inherited), 'it is staged')
})

t('[INHERIT-2] the conflict copies of long names are valid and distinct', () => {
  const paths = ['n'.repeat(249), 'é'.repeat(127), `${'d/'.repeat(511)}n`].flatMap((stem) => [
    `${stem}a`,
    `${stem}b`,
  ])
  const names = paths.flatMap((path) => conflictCopyNames(path, { job }))
  assert.equal([names.filter(pathErrorOf), new Set(names).size], [[], 16 * paths.length])
})
