version: v2
# Local plugins from PATH; `make proto` installs them.
# No `clean`: api/gen/openapi also holds the hand-written package that embeds the document.
inputs:
  - directory: .
    paths:
      - api/proto/sealane
plugins:
  - local: protoc-gen-go
    out: api/gen
    opt: paths=source_relative
  - local: protoc-gen-go-vtproto
    out: api/gen
    # Only the commands that every replica decodes for every message.
    types:
      - sealane.log.v1.Submit
      - sealane.log.v1.Admit
      - sealane.log.v1.RecordOutcome
      - sealane.log.v1.Publish
      - sealane.log.v1.Settle
    opt:
      - paths=source_relative
      - features=size+marshal+unmarshal_unsafe
  - local: protoc-gen-go-grpc
    out: api/gen
    opt: paths=source_relative
  - local: protoc-gen-grpc-gateway
    out: api/gen
    opt: paths=source_relative
  - local: protoc-gen-openapiv2
    out: api/gen/openapi
    strategy: all
    # Only the public contract.
    exclude_types:
      - sealane.log.v1
      - sealane.peer.v1
    opt:
      - allow_merge=true
      - merge_file_name=sealane
      - json_names_for_fields=false
      - openapi_naming_strategy=simple
      - openapi_configuration=api/openapi.yaml
