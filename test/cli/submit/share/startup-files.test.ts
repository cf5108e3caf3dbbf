// Tests that a job gets the shell start-up files that it reads, and no others.

import { assert, suite } from '../../../harness.ts'
import { sent } from '../../compat/batch/submit-rig.ts'
import { condaBase, condaEnvironment } from '../software/software-bench.ts'
import { shareBench } from './share-bench.ts'

const t = suite('shell start-up files')

const condaBlock = `
__conda_setup="$('~/conda/bin/conda' 'shell.bash' 'hook' 2> /dev/null)"
if [ $? -eq 0 ]; then
    eval "$__conda_setup"
else
    if [ -f "~/conda/etc/profile.d/conda.sh" ]; then
        . "~/conda/etc/profile.d/conda.sh"
    else
        export PATH="~/conda/bin:$PATH"
    fi
fi
unset __conda_setup
`
const stock = {
  Debian: `case $- in
    *i*) ;;
      *) return;;
esac
HISTCONTROL=ignoreboth
if [ -x /usr/bin/dircolors ]; then
    test -r ~/.dircolors && eval "$(dircolors -b ~/.dircolors)" || eval "$(dircolors -b)"
fi
if [ -f ~/.bash_aliases ]; then . ~/.bash_aliases; fi`,
  RHEL: `if [ -f /etc/bashrc ]; then . /etc/bashrc; fi
if ! [[ "$PATH" =~ "$HOME/.local/bin:$HOME/bin:" ]]; then
    PATH="$HOME/.local/bin:$HOME/bin:$PATH"
fi
export PATH
if [ -d ~/.bashrc.d ]; then
    for rc in ~/.bashrc.d/*; do
        if [ -f "$rc" ]; then . "$rc"; fi
    done
fi
unset rc`.replace('=~', '=~~'),
}

for (const [system, text] of Object.entries(stock)) {
  t(`a job leaves with the .bashrc of ${system} and conda's block, as they are`, async (ctx) => {
    const bench = await shareBench(ctx, {
      ...condaBase('~/conda'),
      ...condaEnvironment('~/conda/envs/x'),
      '~/.bashrc': text + condaBlock,
      '~/.dircolors': '',
      '~/.profile': '',
      '~/bin/unused': '',
    })
    const { place, files, layers, err } = await bench.wrap('source ~/.bashrc; conda activate x')
    assert.equal(
      [place, files, layers],
      ['anywhere', ['~/.bashrc'], ['~/conda', '~/conda/envs/x']],
      err,
    )
    assert.ok(Object.values(sent(bench.rig)).includes(bench.absolute(text + condaBlock)))
  })
}

t('a job gets what its .bashrc sources, and the files that their variables name', async (ctx) => {
  const bench = await shareBench(ctx, {
    '~/.bashrc': '-> dotfiles/bashrc',
    '~/dotfiles/bashrc': '. ~/.bashrc.d/lab',
    '~/dotfiles/notes': '',
    '~/.bashrc.d/lab': 'DATA=$HOME/data',
    '~/data/a': '',
  })
  const { files, place } = await bench.wrap('. ~/.bashrc; cat $DATA/a')
  const expected = ['~/.bashrc.d/lab', '~/data/a', '~/dotfiles/bashrc']
  assert.equal([files, place], [expected, 'anywhere'])
})

t('a shell that reads start-up files by itself gets them', async (ctx) => {
  const names = ['.bash_profile', '.bashrc', '.profile', '.cshrc', '.zshenv']
  const bench = await shareBench(ctx, {
    ...Object.fromEntries(names.map((name) => [`~/${name}`, ''])),
    '~/.bash_profile': '. ~/.bashrc',
    '~/job/login': '#!/bin/bash -l\ndate',
    '~/job/c': '#!/bin/csh\ndate',
    '~/job/fast': '#!/bin/csh -f\ndate',
    '~/job/inner': '#!/bin/sh\nsh -lc date',
  })
  const startupOf = async (script: string) =>
    (await bench.submit('sbatch', script)).files.filter((path) => path.startsWith('~/.'))
  assert.equal(await startupOf('login'), ['~/.bash_profile', '~/.bashrc'])
  assert.equal(await startupOf('c'), ['~/.cshrc'])
  assert.equal(await startupOf('fast'), [])
  assert.equal(await startupOf('inner'), ['~/.profile'])
})

t(
  'a job stays if its start-up file has a secret or sources a hidden file, until it shares that',
  async (ctx) => {
    for (const [file, layout] of [
      ['~/.bashrc', { '~/.bashrc': 'export DB_PW=hunter' }],
      ['~/.lab', { '~/.bashrc': '. ~/.lab', '~/.lab': 'A=hunter' }],
    ] as const) {
      const bench = await shareBench(ctx, layout)
      const { place, err } = await bench.wrap('. ~/.bashrc')
      assert.equal(place, 'home')
      assert.match(err, `${file} may contain credentials, so it is not sent`)
      assert.match(err, '--share FILE')
      assert.ok(!Object.values(sent(bench.rig)).join().includes('hunter'))
      bench.rig.env['GRIDNODE_BATCH_OPTIONS'] = bench.absolute(`--share=${file}`)
      const shared = await bench.wrap('. ~/.bashrc')
      assert.equal([shared.place, shared.files.includes(file)], ['anywhere', true], shared.err)
    }
  },
)
