apiVersion: v2
name: sealane
description: Durable delivery to webhooks, brokers and consumers
type: application
version: 0.15.0-dev
appVersion: 0.15.0-dev
kubeVersion: ">=1.25.0-0"
