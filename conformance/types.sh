#!/bin/sh
# Creates the bucket types for the suites in this directory. ADMIN is a command that takes riak-admin's
# arguments.
set -eu
make() {
  $ADMIN bucket-type create "$1" "$2" && $ADMIN bucket-type activate "$1"
}
make plain '{"props":{}}'
make counters '{"props":{"datatype":"counter"}}'
make sets '{"props":{"datatype":"set"}}'
make maps '{"props":{"datatype":"map"}}'
make gsets '{"props":{"datatype":"gset"}}'
make hlls '{"props":{"datatype":"hll"}}'
make write_once '{"props":{"write_once":true}}'
