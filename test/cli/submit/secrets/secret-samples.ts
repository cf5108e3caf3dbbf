// Provides files with and without secrets. The tokens are computed, so that the sources have none.

import { hash } from 'node:crypto'

export const tokenOf = (prefix: string, length: number): string =>
  prefix + hash('sha512', `${prefix}${length}`, 'base64').replaceAll(/\W/g, '').slice(0, length)

const [github, plain, hex] = [tokenOf('ghp_', 36), tokenOf('', 40), hash('sha1', '')]
const hub = `hf_${tokenOf('', 80).replaceAll(/\d/g, '').slice(0, 34)}`
const password = tokenOf('p4', 8)
const remote = (login: string): string =>
  `[remote "origin"]\n\turl = https://${login}@git.test/a/b\n`

export const secretFiles: Readonly<Record<string, string>> = {
  '.env': `HF_TOKEN=${hub}\n`,
  '.env.local': 'DB_PASSWORD=winter\n',
  '.netrc': `machine git.test login ada password ${password}\n`,
  '.Renviron': `GITHUB_PAT=${github}\n`,
  token: hub,
  'a/.git/config': remote('ada:winter'),
  'b/.git/config': remote(github),
  'b/.git/modules/lib/config': remote(`ada:${password}`),
  '.envrc': `export WANDB_API_KEY=${hex}\n`,
  'prod.env': `DB_PASS="${password}"\r\n`,
  'secrets.env': `AWS_SECRET_ACCESS_KEY=${plain}\n`,
  '.env~': `HF_TOKEN=${hub}\n`,
  '.env-dev': `GITHUB_TOKEN=${github}\n`,
  '.env.production.local': `DATABASE_URL=postgres://ada:${password}@db.test/a\n`,
  '.hf_token': `${hub}\n`,
  'token.txt': `${plain}\n`,
  '.secrets/hf': `${hub}\n`,
  'kaggle.json': JSON.stringify({ username: 'ada', key: hex.slice(0, 32) }),
  credentials: `[default]\naws_secret_access_key = ${plain}\n`,
  'credentials.json': JSON.stringify({ installed: { client_secret: tokenOf('', 24) } }),
  'secrets.yaml': 'db:\n  password: winter\n',
  '.streamlit/secrets.toml': `api_key = "${plain}"\n`,
  '.dvc/config.local': `['remote "a"']\n    password = ${password}\n`,
  'rclone.conf': `[box]\ntype = sftp\npass = ${tokenOf('', 31)}\n`,
  'notes.txt': `Log in with ${github}.\n`,
  'track.py': `wandb.login(key="${hex}")\n`,
  'fit.R': `api_key <- "${plain}"\n`,
  'plot.ipynb': JSON.stringify({ source: [`api_key = "${plain}"\n`] }),
  'config.yaml': `db:\n  password: ${password}\n`,
  'wandb.key': `${hex}\n`,
}

export const ordinaryFiles: Readonly<Record<string, string>> = {
  'ok/.env': 'THREADS=4\nMAX_TOKENS=512\nHF_TOKEN=${HF_TOKEN}\nTOKEN_FILE=/run/a\n',
  'ok/.env.example': `HF_TOKEN=hf_${'x'.repeat(34)}\nPASSWORD=secret\n`,
  'ok/.git/config': remote('ada'),
  'ok/env.yaml': 'name: a\ndependencies:\n  - python=3.11\n  - tiktoken=0.5.1\n',
  'ok/env.txt': 'PWD=/home/ada\ntiktoken==0.5.1\ntiktoken=0.5.1=py311_0\n',
  'ok/tokenizer_config.json': '{"eos_token": "</s>", "unk_token": "[UNK]"}',
  'ok/token_ids.json': '{"password": 20786, "secret": 113595, "KEY": 4784}',
  'ok/token_labels.jsonl': '{"token": "Paris", "key": "city"}\n',
  'ok/samples.json': JSON.stringify([{ token: hex, sample_token: hex, key: plain }]),
  'ok/answer_key.json': '{"key": "B"}',
  'ok/secrets.py': 'password = getpass()\napi_key = read_api_key_from_s3_bucket()\n',
  'ok/config.yaml': 'password: ${DB_PASSWORD}\nkey: sample_1\n',
  'ok/revision': `${hex}\n`,
  'ok/reads.fa': `>r1\n${'AKIAGLVSTEDQ'.repeat(6)}\n`,
}
