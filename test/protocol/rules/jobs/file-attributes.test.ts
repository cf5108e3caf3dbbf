// File times and symbolic links survive packing, apply only to their own tree, and are inherited.

import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import {
  attributesName,
  linkDestination,
  withTimesUpTo,
} from '../../../../protocol/rules/jobs/file-attributes.ts'
import { openInheritance } from '../../../../protocol/rules/jobs/inherit.ts'
import {
  applyAttributes,
  manifestOf,
  packedSizeOf,
  packTree,
  sizeOf,
  unpackManifest,
  unpackRoot,
  withoutAttributes,
  withoutLinkCopies,
  type Manifest,
  type ManifestFile,
} from '../../../../protocol/rules/jobs/manifest.ts'
import { parseOutputPatterns } from '../../../../protocol/rules/jobs/output-patterns.ts'
import { ownersResults } from '../../../../protocol/rules/jobs/results.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('modification times and symlinks in transfers')

const file = (path: string, text: string, modifiedEpochUs: number): ManifestFile => ({
  path,
  executable: 0,
  sizeBytes: text.length,
  chunks: [sha256Hex(text)],
  modifiedEpochUs,
})

const tree = assert.accepted(
  manifestOf({
    files: [file('lib/a', '1', 2_000_000), file('lib64/a', '1', 2_000_000), file('z', '2', 1_000)],
    directories: [],
    links: [
      { path: 'python', target: '/usr/bin/python3' },
      { path: 'lib64', target: 'lib' },
    ],
  }),
)

/** The manifest as it is stored, and the content of the attributes file. */
function packed(manifest: Manifest): readonly [Manifest, Uint8Array] {
  const [attributes, text, root] = assert.accepted(packTree(manifest)).chunks
  const read = unpackManifest(assert.accepted(unpackRoot(root!.bytes)), text!.bytes)
  return [assert.accepted(read), attributes!.bytes]
}

t(
  '[STAGE-9] times and symlinks are sent in an extra file, which counts toward the transfer size',
  () => {
    const [plain, content] = packed(tree)
    assert.equal(
      plain.files.map(({ path }) => path),
      [attributesName, 'lib/a', 'lib64/a', 'z'],
    )
    assert.equal(packedSizeOf(tree), sizeOf(plain))
    assert.equal(applyAttributes(plain, content), tree)
    assert.equal(
      withoutLinkCopies(tree).files.map(({ path }) => path),
      ['lib/a', 'z'],
    )
  },
)

t(
  '[STAGE-9] the file of times and symlinks is ignored if it is malformed or describes other files',
  () => {
    const [, content] = packed(tree)
    const changed = { ...tree, files: [...tree.files.slice(0, 2), file('z', '3', 5)] }
    assert.equal(applyAttributes(packed(changed)[0], content), withoutAttributes(changed))
    assert.equal(applyAttributes(packed(tree)[0], Buffer.from('{')), withoutAttributes(tree))
  },
)

t(
  "modification times in the future are moved back, and the files' relative ages keep their order",
  () => {
    const times = [9_000_000, 5_000_000, 4_999_500, 9_000_000, 1_000_000, 7_000_000]
    const moved = withTimesUpTo(
      times.map((modifiedEpochUs) => ({ modifiedEpochUs })),
      5_000_000,
    )
    assert.equal(
      moved.map(({ modifiedEpochUs }) => modifiedEpochUs),
      [5_000_000, 4_998_000, 4_997_000, 5_000_000, 1_000_000, 4_999_000],
    )
  },
)

t('a symlink is resolved only if its target cannot be outside the transferred directory', () => {
  const targets = ['c', './c/', '../c', '..', '../..', '/a', 'c/../../..', 'c/..']
  assert.equal(
    targets.map((target) => linkDestination({ path: 'a/b', target })),
    ['a/c', 'a/c', 'c', '', undefined, undefined, undefined, undefined],
  )
})

t('[STAGE-10] the default outputs are the files that differ from the inputs', () => {
  const left = { ...tree, files: [...tree.files, file('new', '1', 3), file('stdout', '', 3)] }
  const inputs = { files: [tree.files[0]!, tree.files[1]!, file('z', '0', 1)], directories: [] }
  assert.equal(
    ownersResults({ outputs: ['**/**'] }, left, inputs).files.map(({ path }) => path),
    ['z', 'new', 'stdout'],
  )
})

t(
  '[INHERIT-1] a job inherits the symlinks and the changed modification times of its parent job',
  () => {
    const left = {
      files: [...tree.files.slice(0, 2), file('z', '2', 9_000_000)],
      directories: [],
      links: [
        { path: 'latest', target: 'z' },
        { path: 'lib64', target: 'lib' },
      ],
    }
    const inheritance = openInheritance()
    const outputs = assert.accepted(parseOutputPatterns(['**']))
    const job = '0'.repeat(12) as JobId
    inheritance.add({ job, outputs, sent: tree, given: tree, past: [], left })
    assert.equal(assert.accepted(inheritance.over(tree)).manifest, left)
  },
)
