// Fuzzes the parsers of trees, and of what a host returns with them.

import { parseLookups } from '../../protocol/rules/jobs/data/lookups.ts'
import {
  decodeUploadList,
  encodeUploadList,
  uploadedSource,
} from '../../protocol/rules/jobs/data/uploads.ts'
import { encodeAttributes, linkDestination } from '../../protocol/rules/jobs/file-attributes.ts'
import {
  applyAttributes,
  describeStageRefusal,
  manifestOf,
  packTree,
  unpackManifest,
  unpackRoot,
  withoutLinkCopies,
} from '../../protocol/rules/jobs/manifest.ts'
import {
  canPrune,
  enterName,
  matchAtRoot,
  matchingPatterns,
  matchOutputs,
  parseOutputPatterns,
} from '../../protocol/rules/jobs/output-patterns.ts'
import { must } from '../sim/site/identity.ts'
import { requireThat, same } from './require-that.ts'
import type { Target } from './target.ts'

const chunk = 'ab'.repeat(32) as never
const packed = must(
  packTree(
    must(
      manifestOf({
        files: [
          { path: 'a/b.txt', executable: 0, sizeBytes: 3, chunks: [chunk] },
          { path: 'a/c', executable: 1, sizeBytes: 0, chunks: [] },
        ],
        directories: ['empty', 'a/d'],
      }),
    ),
  ),
)
const timed = {
  files: [
    {
      path: 'a/b',
      executable: 0,
      sizeBytes: 3,
      chunks: [chunk],
      modifiedEpochUs: 17,
      offeredBy: 1,
    },
    { path: 'c', executable: 0, sizeBytes: 0, chunks: [], withheldBytes: 5 },
  ],
  directories: [],
  links: [
    { path: 'a/up', target: '../a/b' },
    { path: 'python', target: '/usr/bin/python3' },
  ],
} as const
const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

export const trees: readonly Target[] = [
  {
    name: 'roots and manifests of trees',
    cost: 2,
    seeds: () => packed.chunks.map(({ bytes }) => Buffer.from(bytes).toString('utf8')),
    check(input) {
      const raw = /^[\0-\xff]*$/.test(input) ? Buffer.from(input, 'latin1') : Buffer.from(input)
      const root = unpackRoot(raw)
      if (root.ok) requireThat(root.value.chunks.length > 0, 'a root has chunks')
      else describeStageRefusal(root.refusal)
      const manifest = unpackManifest({ chunks: [chunk], sizeBytes: raw.length }, raw)
      if (!manifest.ok) return void describeStageRefusal(manifest.refusal)
      const again = packTree(manifest.value)
      requireThat(again.ok, 'the parsed value can be packed')
      if (again.ok) same(latin1(again.value.chunks[0]!.bytes), latin1(raw))
    },
  },
  {
    name: 'lists of uploaded files',
    cost: 1,
    seeds: () => [latin1(encodeUploadList([{ path: 'a/b c', size_bytes: 3, sha256: chunk }]))],
    check(input) {
      const files = decodeUploadList(Buffer.from(input))
      const url = 'https://store.example/out/'
      for (const file of files.ok ? files.value : []) {
        const source = uploadedSource({ url, isArray: false }, 0, file)
        requireThat(new URL(source.url).href.startsWith(url), 'an uploaded file is below out_to')
      }
    },
  },
  {
    name: 'records of lookups',
    cost: 1,
    seeds: () => ['missing /a/../\\303\\251 \\"b\\n\nlisted /c\\76\ntraced /\n'],
    check(input) {
      for (const { path } of parseLookups(input)) {
        requireThat(
          path.startsWith('/') && !path.includes('\0'),
          'a path is absolute and has no NUL',
        )
      }
    },
  },
  {
    name: 'attributes of trees',
    cost: 2,
    seeds: () => [Buffer.from(encodeAttributes(timed.files, timed.links)!).toString()],
    check(input) {
      const manifest = applyAttributes(timed, Buffer.from(input))
      requireThat(manifestOf(manifest).ok, 'attributes never make a manifest invalid')
      for (const link of withoutLinkCopies(manifest).links ?? []) {
        const to = linkDestination(link)
        requireThat(!to?.split('/').includes('..'), 'a destination is inside the tree')
      }
    },
  },
  {
    name: 'output patterns',
    cost: 2,
    seeds: () => ['out.txt\nresults/*.csv', '**/a?/**\nb/', 'a*b*c*d*e*f*', '**/**/**/x', 'é/*'],
    check(input) {
      const read = parseOutputPatterns(input.split('\n'))
      if (!read.ok) return void describeStageRefusal(read.refusal)
      const path = input.split('\n')[0]!.replaceAll(/[*?]/g, 'a')
      const files = [path, 'a/b/c.csv', `${'a/'.repeat(50)}x`]
      matchOutputs(read.value, { files, directories: ['a'] })
      let standing = matchAtRoot(read.value)
      for (const name of ['a'.repeat(255), 'aa', path]) {
        standing = enterName(read.value, standing, name)
      }
      canPrune(standing)
      matchingPatterns(read.value, standing, 'directory')
    },
  },
]
