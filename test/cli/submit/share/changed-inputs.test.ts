// Tests that a job can change, rename and remove its inputs outside its own directory.

import { assert, suite } from '../../../harness.ts'
import { shareBench } from './share-bench.ts'

const t = suite('inputs that a job changes')

t('a reference file is a copy if the job is known to change it', async (ctx) => {
  const { wrap } = await shareBench(ctx, { '@/scratch/ref/g.fa': 'old' })
  assert.equal((await wrap('perl -ne print @/scratch/ref/g.fa')).layers, ['@/scratch/ref/g.fa'])
  for (const command of [
    'perl -pi -e s/a/b/ @/scratch/ref/g.fa',
    'dos2unix @/scratch/ref/*.fa',
    'tar --remove-files -cf a.tar @/scratch/ref/g.fa',
    'rsync --remove-source-files @/scratch/ref/g.fa .',
    'zip -m a.zip @/scratch/ref/g.fa',
    'find @/scratch/ref/g*.fa -exec gzip {} +',
    'find @/scratch/ref -name g.fa -execdir gzip {} +',
    'wc @/scratch/ref/g.fa; rm -r @/scratch/ref',
  ]) {
    const { layers, files } = await wrap(command)
    assert.equal([command, layers, files], [command, [], ['@/scratch/ref/g.fa']])
  }
})

t('a directory that an archiver removes is not a mount point', async (ctx) => {
  const { wrap } = await shareBench(ctx, { '@/scratch/p/run/f': '' })
  for (const command of ['tar --remove-files -cf a.tar', 'zip -rm a.zip']) {
    const { roots } = await wrap(`${command} @/scratch/p/run`)
    assert.ok(roots?.directories.includes('@/scratch/p'), command)
  }
})

t('a link that the job replaces or removes is part of its tree', async (ctx) => {
  const { wrap } = await shareBench(ctx, {
    '@/scratch/v1/f': '',
    '@/scratch/p/latest': '-> ../v1',
    '@/scratch/p/f': '-> ../v1/f',
  })
  const hasLinks = async (command: string) =>
    (await wrap(command)).roots?.directories.includes('@/scratch/p')
  assert.equal(await hasLinks('cat @/scratch/p/f; cp x @/scratch/p/latest'), false)
  for (const command of [
    'ln -sfn v2 @/scratch/p/latest',
    'mv -T new @/scratch/p/latest',
    'ln -sf g @/scratch/p/f',
    'rm @/scratch/p/latest',
    'sed -i s/a/b/ @/scratch/p/f',
  ]) {
    assert.equal([command, await hasLinks(command)], [command, true])
  }
})

t('a compressor finds the file that it would replace', async (ctx) => {
  const names = ['a', 'a.gz', 'a.xz', 'b']
  const layout = Object.fromEntries(names.map((name) => [`@/scratch/d/${name}`, name]))
  const { wrap } = await shareBench(ctx, layout)
  for (const command of ['gzip -f @/scratch/d/a', 'gunzip -f @/scratch/d/*.gz']) {
    assert.equal((await wrap(command)).files, ['@/scratch/d/a', '@/scratch/d/a.gz'])
  }
})
