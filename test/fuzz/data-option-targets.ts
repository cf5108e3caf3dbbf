// Fuzzes the parsers that `submit` uses for remote data: options, patterns and image files.

import { matchOfKey, splitPattern } from '../../cli/submit/data/each.ts'
import { identifyImage } from '../../node/data/image-file.ts'
import * as options from '../../protocol/scripts/options/data-options.ts'
import { requireThat } from './require-that.ts'
import type { Target } from './target.ts'

/** Returns a minimal SIF file: the header, one descriptor, and the start of a file system. */
function sifFile(): Buffer {
  const file = Buffer.alloc(128 + 585 + 4)
  file.write('SIF_MAGIC', 32)
  const numbers = { 88: 1, 96: 128, 128: 0x4004, 132: 1, 145: 713, 153: 4, 329: 1, 333: 2 }
  for (const [offset, value] of Object.entries(numbers)) file.writeUInt16LE(value, Number(offset))
  file.write('02', 337)
  file.write('hsqs', 713)
  return file
}

export const dataOptionTargets: readonly Target[] = [
  {
    name: 'options for remote data',
    cost: 1,
    seeds: () => [
      `https://data.example/a,b=c,name=x/y,sha256=${'9f'.repeat(32)},bytes=0-9,token=T`,
      'http://data.example:8080/part-{task}?sig=a==',
      's3://lab/run7/',
      's3://lab/*/a.sif,profile=lab,payer=requester',
      'data:genomes/hg38//./x',
      'user@registry.example#bio/bwa:0.7',
      'run7/**/a?*.fq/,readonly',
    ],
    check(input) {
      for (const read of [
        options.readSource(input),
        options.readOutTo(input),
        options.readS3Pattern(input),
      ]) {
        if (!read.ok) continue
        const { url, bytes, token } = read.value
        requireThat(input.startsWith(url), 'options are split off the end')
        requireThat(!bytes || bytes.first <= bytes.last, 'a range is not empty')
        requireThat(token === undefined || !options.hasQuery(url), 'a URL has at most one secret')
      }
      const dataset = options.readDataset(input)
      requireThat(
        !dataset.ok || !dataset.value.subpath.split('/').includes('..'),
        'a path stays in its data set',
      )
      const image = options.readPyxisImage(input)
      requireThat(!image.ok || options.readImage(image.value).ok, 'pyxis yields a valid --image')
      const match = matchOfKey(input.slice(0, 1_024), splitPattern(input.slice(0, 1_024)).rest)
      requireThat(match === undefined || input.startsWith(match), 'a match is a prefix of its key')
    },
  },
  {
    name: 'image files',
    cost: 1,
    seeds: () => [sifFile().toString('latin1'), 'hsqs'.padEnd(96, '\0')],
    check(input) {
      const file = Buffer.from(input, 'latin1')
      const image = identifyImage((at, length) => file.subarray(at, at + length), file.length)
      requireThat(
        !image.ok || input.length > image.value.offset,
        'the file system is inside the file',
      )
    },
  },
]
