// The help topic on URLs, S3 profiles and registry logins.

export const dataHelp = `URLs, S3 profiles and registry logins

Options follow a URL, each after a comma:

  ,name=PATH         --in: the path in the job's directory
  ,bytes=A-B         --in: a range, including both ends
  ,sha256=HEX        --in, --image: the checksum; required if mirrors serve the URL with
                     different ETags
  ,token=VARIABLE    HTTP: sends the bearer token in this variable
  ,profile=NAME      S3: takes the endpoint, region and key from this profile, not from variables
  ,payer=requester   S3: accepts the charges of a Requester Pays bucket

  gridnode submit --each 's3://archive/run/*/reads.fq,profile=archive' \\
      --out '*.bam' --out-to s3://lab/aligned/,profile=campus align.sh

The path of an S3 match starts at the first name with a wildcard, such as s1/reads.fq.

If a server reports no size or no version, submit reads the file, up to 16 GiB, and pins its
checksum. An unexpected web page causes a warning, or an error if the server generates it.

If a server limits requests, submit and hosts use fewer connections, and wait as Retry-After
specifies, for up to an hour at a time. After the status 429 without that header, they retry for
five minutes.

S3 settings are read from the variables, then from the profile $AWS_PROFILE or 'default' in
~/.aws/credentials and ~/.aws/config ($AWS_SHARED_CREDENTIALS_FILE, $AWS_CONFIG_FILE):

  $AWS_ENDPOINT_URL_S3, $AWS_ENDPOINT_URL   endpoint_url, also below s3 or in a services section
  $AWS_REGION, $AWS_DEFAULT_REGION          region; corrected if the server names another one
  $AWS_ACCESS_KEY_ID                        aws_access_key_id, or credential_process
  $AWS_SECRET_ACCESS_KEY                    aws_secret_access_key
  $AWS_SESSION_TOKEN                        aws_session_token
  $AWS_CA_BUNDLE                            ca_bundle; applies only to submit. The daemon of a host
                                            needs the certificate in $NODE_EXTRA_CA_CERTS

For a profile with a role or single sign-on, submit runs 'aws configure export-credentials'. A
temporary key is not renewed, so it must outlast the job. Without a key, or if the key fails, inputs
are read anonymously. Instance metadata is not used.

An input without ,profile= uses a profile's key only if anonymous access to its first object fails.
If that profile is unreadable, it is ignored with a warning. To reach Amazon S3 although the profile
has an endpoint, set AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true.

A registry login is used only if anonymous access is denied or limited. The first one found applies:

  $APPTAINER_DOCKER_USERNAME and $APPTAINER_DOCKER_PASSWORD, or the same with SINGULARITY
  $REGISTRY_AUTH_FILE
  containers/auth.json in $XDG_RUNTIME_DIR, then in $XDG_CONFIG_HOME or ~/.config
  ~/.apptainer/docker-config.json
  config.json in $DOCKER_CONFIG or ~/.docker

In each file, the credential helper in credHelpers or else credsStore precedes the passwords and
identity tokens in auths. Manifests are cached in ~/.cache/gridnode, so submitting an unchanged
image again fetches none. A job lists the architectures that sites offer when it is submitted.
Images in the format Docker schema 1 must be converted first.
`
